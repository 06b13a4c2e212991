package backtest

import (
	"context"
	"math"

	"github.com/granary-dev/granary/grains/compute/learn/metric"
	"github.com/granary-dev/granary/internal/extsort"
)

// weightUnit scales the weights, because the metric takes whole numbers.
const weightUnit = 1000

// scored is a model's score of a labelled event.
type scored struct {
	model int
	score float64
	// weight is the number of events that it stands for.
	weight float64
	item
}

func appendFloat(r extsort.Record, f float64) extsort.Record {
	return r.Int(int64(math.Float64bits(f)))
}

func nextFloat(r *extsort.Record) float64 { return math.Float64frombits(uint64(r.NextInt())) }

func (s scored) appendTo(r extsort.Record) extsort.Record {
	r = r.Int(int64(s.model)).Bool(*s.label).Bool(s.priced).Text(s.currency).Int(int64(s.truth))
	for _, f := range []float64{s.score, s.weight, s.amount} {
		r = appendFloat(r, f)
	}
	return r
}

func nextScored(r *extsort.Record) (s scored) {
	s.model, s.label, s.priced, s.currency = int(r.NextInt()), new(r.NextBool()), r.NextBool(), r.NextText()
	s.truth = truth(r.NextInt())
	s.score, s.weight, s.amount = nextFloat(r), nextFloat(r), nextFloat(r)
	return s
}

// ranking has the measured scores of a model, highest first.
type ranking struct{ *sorter }

func (r ranking) addScore(score float64, label bool, weight float64) error {
	key := int64(math.Float64bits(math.Abs(score)))
	if score > 0 {
		key = -key
	}
	return r.add(make(extsort.Record, 0, 17).Int(key).Bool(label).Int(int64(weightUnit * weight)))
}

// averagePrecision returns nil unless there are both labels. Equal scores form one threshold.
func (r ranking) averagePrecision(ctx context.Context) (*float64, error) {
	var all metric.Ranking
	var threshold, positives, negatives int64
	err := r.each(ctx, func(record extsort.Record) error {
		key, label, weight := record.NextInt(), record.NextBool(), record.NextInt()
		if key != threshold {
			all.Add(positives, negatives)
			threshold, positives, negatives = key, 0, 0
		}
		if label {
			positives += weight
		} else {
			negatives += weight
		}
		return nil
	})
	all.Add(positives, negatives)
	if err != nil || all.Positives == 0 || all.Negatives == 0 {
		return nil, err
	}
	return new(all.AveragePrecision()), nil
}

// maturity finds the first event that has yet to mature. Later ones are not measured, because only their positives
// are known.
type maturity struct {
	time     int64
	position position
}

func (m *maturity) note(immature Result) {
	m.time = min(m.time, immature.Time)
	if immature.position.compare(m.position) < 0 {
		m.position = immature.position
	}
}

// measureIfMature defers a young event in a streamed pass, because an earlier immature one may still follow.
func (r *reporter) measureIfMature(result Result, s scored) error {
	switch label := r.query.Event.Labels[r.out.Label]; {
	case r.streamed && label.OtherwiseFalse && !result.Mature(label):
		return r.deferred.add(s.appendTo(result.position.appendTo(nil)))
	case result.Time < r.immature.time:
		return r.measure(s)
	}
	return nil
}

func (r *reporter) measure(s scored) error {
	r.count(s.item, r.report.Models[s.model].Measured)
	return r.rankings[s.model].addScore(s.score, *s.label, s.weight)
}

// finishPrecisions sets the average precision of each model.
func (r *reporter) finishPrecisions(ctx context.Context) error {
	err := r.deferred.each(ctx, func(record extsort.Record) error {
		at := nextPosition(&record)
		if at.compare(r.immature.position) > 0 {
			return nil
		}
		return r.measure(nextScored(&record))
	})
	for i := 0; err == nil && i < len(r.rankings); i++ {
		r.report.Models[i].AveragePrecision, err = r.rankings[i].averagePrecision(ctx)
	}
	return err
}
