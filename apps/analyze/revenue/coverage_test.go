package revenue

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/apps/analyze/training"
)

var seeds = flag.Int("seeds", 20, "the number of simulated experiments for each market")

const (
	days, visitorsPerDay = 4, 500
	orderRate            = 0.15
	meanCents            = 5000
	refundRate           = 0.1
)

// market simulates visitors who order on the day after their list. Those of variant b ask for twice as many lists.
type market struct {
	shareOfB float64
	// sigma is that of the log-normal amounts. At 1.5, the largest 1% of the orders have a fifth of the revenue.
	sigma float64
	// Variant b multiplies the probability and the size of an order.
	moreOrders, largerOrders float64
	// obvious says that most experiments must find the difference.
	obvious bool
}

func (m market) trueDifference() float64 {
	return (m.moreOrders*m.largerOrders - 1) * orderRate * (1 - refundRate) * meanCents / 100
}

func (m market) visit(s *shop, random *rand.Rand, day, visitor int, list training.Event) {
	rate, cents := orderRate, meanCents*math.Exp(m.sigma*random.NormFloat64()-m.sigma*m.sigma/2)
	s.store(24*day, list)
	if list.Ranked.Ranking.Variant == "b" {
		s.store(24*day+30, list)
		rate *= m.moreOrders
		cents *= m.largerOrders
	}
	if random.Float64() >= rate {
		return
	}
	s.send(24*day+26, "order", `{"id":"%d","visitor":"%[1]d","cents":%.0f}`, visitor, cents)
	if random.Float64() < refundRate {
		s.send(24*day+40, "refund", `{"order":"%d","cents":%.0f}`, visitor, cents)
	}
}

// run looks at an experiment after each day's visitors have ordered. It reports whether all intervals had the true
// difference, and returns the last verdict.
func (m market) run(s *shop, seed int, lists []training.Event) (covered bool, verdict string) {
	random := rand.New(rand.NewPCG(uint64(seed), 106))
	visitors := random.Perm(len(lists))
	s.events, covered = s.events[:0], true
	for day := range days {
		for _, visitor := range visitors[day*visitorsPerDay:][:visitorsPerDay] {
			m.visit(s, random, day, visitor, lists[visitor])
		}
		net := s.measure().Currencies[0].Variants[1].Net
		interval := net.PerUnitDifference
		if interval.Low == nil {
			s.t.Fatalf("seed %d has no interval on day %d", seed, day)
		}
		covered = covered && *interval.Low <= m.trueDifference() && m.trueDifference() <= *interval.High
		verdict = net.Verdict
	}
	return covered, verdict
}

func TestIntervalsCoverTheTrueDifference(t *testing.T) {
	for name, m := range map[string]market{
		"no difference":                  {shareOfB: 0.5, sigma: 0.5, moreOrders: 1, largerOrders: 1},
		"no difference, skewed, a tenth": {shareOfB: 0.1, sigma: 2, moreOrders: 1, largerOrders: 1},
		"more orders":                    {shareOfB: 0.5, sigma: 0.5, moreOrders: 2, largerOrders: 1, obvious: true},
		"larger orders, skewed, a fifth": {shareOfB: 0.2, sigma: 1.5, moreOrders: 1, largerOrders: 1.5},
		"fewer orders, skewed":           {shareOfB: 0.5, sigma: 1.5, moreOrders: 0.7, largerOrders: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, fmt.Sprintf("%s    shares: {b: %v}", source, m.shareOfB))
			lists := make([]training.Event, 3*days*visitorsPerDay)
			for i := range lists {
				lists[i] = s.list(fmt.Sprint(i), "")
			}
			var missed []int
			verdicts := map[string]int{}
			for seed := range *seeds {
				covered, verdict := m.run(s, seed, lists)
				verdicts[verdict]++
				if !covered {
					missed = append(missed, seed)
				}
			}
			t.Logf("%d of %d seeds missed %.2f at some look; verdicts: %v", len(missed), *seeds, m.trueDifference(), verdicts)
			if len(missed) > *seeds/20 {
				t.Errorf("over 5%% of the seeds missed the true difference: %v", missed)
			}
			if m.obvious && verdicts[stats.Higher] < *seeds*9/10 {
				t.Error("the intervals are too wide to find the difference")
			}
		})
	}
}
