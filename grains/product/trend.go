package product

import (
	"math"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/portable"
	"github.com/granary-dev/granary/grains/product/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

// Newer fans weigh more instead of older ones decaying, so trends compare without a clock, also in imported history.
// They are logarithms because the weights grow without bound.
const (
	trendHalfLife = 30 * 24 * time.Hour
	// minTrend keeps every trend above 0, which means no fans.
	minTrend = 1
	// reportStep is the change, about 2%, that is worth a send. A popular product so reports few of its fans.
	reportStep = 0.02
	// minRemainder is the share of a trend below which a subtraction leaves only rounding error.
	minRemainder = 1e-9
	// dormantGap is the difference, a factor of about a million, from which the smaller trend is also stored separately.
	dormantGap = 14
)

// fanTrend returns the trend of a single fan.
func fanTrend(atMicros int64) float64 {
	return minTrend + float64(max(atMicros, 0))*math.Ln2/float64(trendHalfLife.Microseconds())
}

func raiseTrend(t *grains.Turn, s *productv1.Product, fan float64) {
	before := trend(t, s)
	switch {
	case fan-before > dormantGap:
		s.DormantTrend = before
	case before-fan > dormantGap:
		s.DormantTrend = addFan(s.DormantTrend, fan)
	}
	s.Trend = addFan(before, fan)
}

// lowerTrend reverses raiseTrend. Subtracting the last recent fan leaves a rounding error that outweighs fans from
// years before, so their stored trend replaces the result.
func lowerTrend(t *grains.Turn, s *productv1.Product, fan float64) {
	before := trend(t, s)
	s.Trend = removeFan(before, fan)
	switch {
	case s.DormantTrend == 0:
	case fan < s.DormantTrend+minRemainder:
		s.DormantTrend = removeFan(s.DormantTrend, fan)
	case before-s.Trend > dormantGap:
		s.Trend, s.DormantTrend = s.DormantTrend, 0
	}
}

func addFan(trend, fan float64) float64 {
	if trend == 0 {
		return fan
	}
	return max(trend, fan) + portable.Log(1+portable.Exp(-math.Abs(trend-fan)))
}

func removeFan(trend, fan float64) float64 {
	remainder := max(1-portable.Exp(fan-trend), minRemainder)
	return max(trend+portable.Log(remainder), minTrend)
}

// trend returns the product's trend. For a state of version 1 it estimates it from the last month.
func trend(t *grains.Turn, s *productv1.Product) float64 {
	if s.Trend != 0 || s.Fans == 0 {
		return s.Trend
	}
	recent := max(min(s.Fans, s.MonthCount+s.MonthViews), 1)
	return fanTrend(min(s.LastAtMicros, t.Now().UnixMicro())) + portable.Log(float64(recent))
}

// reportTrend updates the trending lists if they are out of date.
func reportTrend(t *grains.Turn, s *productv1.Product) {
	s.Trend = trend(t, s)
	listed := s.Trend
	if s.Hidden {
		listed = 0
	}
	if math.Abs(listed-s.ReportedTrend) < reportStep {
		return
	}
	s.ReportedTrend = listed
	recommend.ReportTrend(t, "", listed)
	for _, category := range s.Categories {
		recommend.ReportTrend(t, category, listed)
	}
}
