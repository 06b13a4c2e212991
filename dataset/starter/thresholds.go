package starter

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

const (
	// rare is the share of the events that a starter rule should match at most.
	rare = 0.005
	// maxMeasured and maxRecent bound the memory of the thresholds.
	maxMeasured = 100_000
	maxRecent   = 1_000_000
	// minBurst applies where a file has no bursts, and defaultBurst where it has no times.
	minBurst     = 3
	defaultBurst = 10
	// reviewOdds is how many times the file's odds of a positive an event needs for a review.
	reviewOdds = 10
	// A weak model may never reach highRisk. A file with fewer than fewPositives says too little about their share.
	highRisk     = 0.5
	fewPositives = 100
)

// lastHour counts the events of each key in a sliding hour.
type lastHour struct {
	events []keyedTime
	counts map[uint64]int
}

type keyedTime struct {
	key    uint64
	micros int64
}

// add takes events in time order, and returns the number of earlier ones.
func (h *lastHour) add(key uint64, at time.Time) int {
	for len(h.events) >= maxRecent || len(h.events) > 0 && h.events[0].micros <= at.Add(-time.Hour).UnixMicro() {
		oldest := h.events[0].key
		if h.counts[oldest]--; h.counts[oldest] == 0 {
			delete(h.counts, oldest)
		}
		h.events = h.events[1:]
	}
	h.events = append(h.events, keyedTime{key, at.UnixMicro()})
	h.counts[key]++
	return h.counts[key] - 1
}

// measure sets the thresholds of the starter rules.
func (d *Draft) measure(ctx context.Context, event *plan.Event, events *dataset.Set[dataset.AppEvent]) error {
	var bursts []float64
	amounts := map[string][]float64{} // by currency
	currency := spec.Index(event.Fields, d.currency.field())
	hour := lastHour{counts: map[uint64]int{}}
	key, amount := spec.Index(event.Fields, d.bursting().key), spec.Index(event.Fields, d.amount.field())
	step, n := 1+events.Len/maxMeasured, 0
	for e, err := range events.All() {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		n++
		row := event.Read(e.JSON)
		if value, ok := row[key].(string); ok {
			earlier := hour.add(xxhash.Sum64String(value), e.Time)
			if n%step == 0 {
				bursts = append(bursts, float64(earlier))
			}
		}
		if amount >= 0 && row[amount] != nil && n%step == 0 {
			code := ""
			if currency >= 0 && row[currency] != nil {
				code = upperASCII(row[currency].(string))
			}
			amounts[code] = append(amounts[code], row[amount].(float64))
		}
	}
	switch {
	case d.time != nil:
		d.burst = max(minBurst, int(rarelyExceeded(bursts))+1)
	case d.keyless != nil: // any rate may be usual
		d.burst = max(defaultBurst, events.Len)
	default:
		d.burst = defaultBurst
	}
	scaled := amounts[""]
	if d.currency != nil {
		scaled = d.fitScale(amounts)
	}
	d.large = roundUp(rarelyExceeded(scaled))
	return nil
}

// riskThresholds rise with the share of positives, because a model gives an ordinary event about that probability. If
// the model is calibrated, at most one in reviewOdds negatives reaches the first, and usually far fewer.
func riskThresholds(positives, rows int) (review, decline float64) {
	at := func(odds int) float64 {
		return twoDigits(float64(odds*positives) / float64(odds*positives+rows-positives))
	}
	return min(max(0.15, at(reviewOdds)), 0.98), min(max(0.8, at(2*reviewOdds)), 0.99)
}

// checkRiskThresholds warns because the starter rules end once the model is trained, however weak it is.
func (d *Draft) checkRiskThresholds() {
	if d.label == nil {
		return
	}
	positives, rows := d.label.present.positives, d.label.present.rows+d.label.missing.rows
	review, _ := riskThresholds(positives, rows)
	if review >= highRisk && positives >= fewPositives {
		d.warn("%d%% of the rows are positive, so a review needs a risk of %v, which a weak model never reaches; "+
			"check the thresholds with granary eval app", 100*positives/rows, review)
	}
}

// bursting returns the entity of the rule on bursts. In a file of sign-ups, the first one has a single event per key.
func (d *Draft) bursting() *entity {
	return d.entities[max(0, slices.IndexFunc(d.entities, func(e *entity) bool { return !e.unique() && !e.category }))]
}

func rarelyExceeded(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[len(values)-1-int(rare*float64(len(values)))]
}

// roundUp keeps two significant digits.
func roundUp(x float64) float64 {
	if x <= 0 {
		return 0
	}
	unit := math.Pow(10, math.Floor(math.Log10(x))-1)
	return min(twoDigits(math.Ceil(x/unit)*unit), math.MaxFloat64)
}

func twoDigits(x float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'e', 1, 64), 64) // an overflow gives infinity
	return rounded
}
