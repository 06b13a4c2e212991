package backtest

import (
	"errors"
	"reflect"
	"slices"
	"sort"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxPending bounds the memory of a view. Beyond it, imported events count for live rows that preceded their import.
const maxPending = 4096

// decidedKey has the series of decisions of one key.
type decidedKey struct {
	// As in a training set, live rows see events from their arrival on, and past rows from their event time on.
	live, past view
	// life is renewed by the counted rows, and born as in [training.Row.Lives].
	life eval.Life
	// diverged is set once a decision of the backtest counts differently from the stored one.
	diverged bool
}

// view counts the same events twice: with the backtest's own decisions, and with the stored ones.
type view struct {
	own, stored pb.Entity
	// pending is sorted by due.
	pending []change
}

// change has the samples of an event or a label.
type change struct {
	// due is the time from which it counts in its view. time is its event time, or else its arrival.
	due, time   int64
	own, stored string
}

// size estimates its encoding in both views.
func (c change) size() int { return 32 + len(c.own) + len(c.stored) }

// add takes the event time of the current row.
func (v *view) add(c change, due, now int64) {
	c.due = due
	i := sort.Search(len(v.pending), func(i int) bool { return v.pending[i].due > due })
	v.pending = slices.Insert(v.pending, i, c)
	for len(v.pending) > maxPending && v.pending[0].time <= now {
		v.applyNext()
	}
}

// advance applies the changes up to a time.
func (v *view) advance(until int64) {
	for len(v.pending) > 0 && v.pending[0].due <= until {
		v.applyNext()
	}
}

func (v *view) applyNext() {
	aggregate.Of(&v.own).Apply(&pb.Update{Samples: []byte(v.pending[0].own)})
	aggregate.Of(&v.stored).Apply(&pb.Update{Samples: []byte(v.pending[0].stored)})
	v.pending = v.pending[1:]
}

func (k *decidedKey) views() [2]*view { return [2]*view{&k.live, &k.past} }

func (k *decidedKey) setLayout(layout *pb.Layout) {
	for _, v := range k.views() {
		v.own.Layout, v.stored.Layout = layout, layout
	}
}

// expireStored is for a key that only the backtest's decisions have kept alive.
func (k *decidedKey) expireStored() {
	for _, v := range k.views() {
		v.stored.Series = nil
		for i := range v.pending {
			v.pending[i].stored = ""
		}
	}
}

// rebase applies the difference between the two counts of a view to the value that a decision saw. That value may have
// events that the view lacks, such as erased ones, and their loss must not pass for an effect of the file.
func rebase(a appv1.Aggregate, seen, stored, own any) any {
	switch {
	case reflect.DeepEqual(seen, stored):
		return own
	case seen == nil, reflect.DeepEqual(own, stored):
		return seen
	}
	switch seen := seen.(type) {
	case int64:
		return rebaseNumber(a, seen, stored, own)
	case float64:
		return rebaseNumber(a, seen, stored, own)
	}
	return seen
}

func rebaseNumber[N int64 | float64](a appv1.Aggregate, seen N, stored, own any) N {
	before, hasBefore := stored.(N)
	after, hasAfter := own.(N)
	switch a {
	case appv1.Aggregate_AGGREGATE_SUM:
		return seen - before + after
	case appv1.Aggregate_AGGREGATE_COUNT, appv1.Aggregate_AGGREGATE_DISTINCT:
		return max(0, seen-before+after)
	case appv1.Aggregate_AGGREGATE_MAX, appv1.Aggregate_AGGREGATE_SINCE_FIRST:
		if hasAfter {
			return max(seen, after)
		}
	case appv1.Aggregate_AGGREGATE_MIN, appv1.Aggregate_AGGREGATE_SINCE_LAST:
		if hasAfter {
			return min(seen, after)
		}
	case appv1.Aggregate_AGGREGATE_AVG, appv1.Aggregate_AGGREGATE_STDDEV, appv1.Aggregate_AGGREGATE_QUANTILE:
		if hasBefore && hasAfter {
			return seen - before + after // an estimate, because the weight of the other events is unknown
		}
	}
	return seen
}

// encode leaves out the layout, which all keys of an entity share.
func (k *decidedKey) encode() extsort.Record {
	r := extsort.Record{}.Int(k.life.TTL).Int(k.life.Born).Int(k.life.Renewed).Bool(k.diverged)
	for _, v := range k.views() {
		for _, state := range []*pb.Entity{&v.own, &v.stored} {
			series, _ := (&pb.Entity{Series: state.Series}).MarshalVT() // it cannot fail
			r = r.Text(string(series))
		}
		r = r.Int(int64(len(v.pending)))
		for _, c := range v.pending {
			r = r.Int(c.due).Int(c.time).Text(c.own).Text(c.stored)
		}
	}
	return r
}

func decodeKey(r extsort.Record) (_ *decidedKey, err error) {
	k := &decidedKey{life: eval.Life{TTL: r.NextInt(), Born: r.NextInt(), Renewed: r.NextInt()}, diverged: r.NextBool()}
	for _, v := range k.views() {
		err = errors.Join(err, v.own.UnmarshalVT([]byte(r.NextText())), v.stored.UnmarshalVT([]byte(r.NextText())))
		for range r.NextInt() {
			v.pending = append(v.pending, change{r.NextInt(), r.NextInt(), r.NextText(), r.NextText()})
		}
	}
	return k, err
}
