package aggregate_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// journaled is an entity with one series, and its history.
type journaled struct {
	*pb.Entity
	shape   *pb.Shape
	history [][]byte
}

func newJournaled(shape *pb.Shape) *journaled {
	layout := &pb.Layout{Revision: 1, LastSeries: 1, Shapes: []*pb.Shape{shape}}
	return &journaled{Entity: &pb.Entity{Layout: layout}, shape: shape}
}

func (j *journaled) update(events []event) *pb.Update {
	var b aggregate.Builder
	for _, e := range events {
		b.Add(1, aggregate.NewSample(j.shape, e.time, e.value))
	}
	return b.Update
}

func (j *journaled) apply(samples []byte) {
	j.history = append(j.history, samples)
	aggregate.Change(j.Entity, true, nil, samples, nil)
}

func (j *journaled) add(events ...event)    { j.apply(j.update(events).GetSamples()) }
func (j *journaled) remove(events ...event) { j.apply(aggregate.Removals(j.update(events))) }

func (j *journaled) replay() (stale []*pb.Series) {
	r := aggregate.NewReplay(aggregate.LayoutOf(j.Entity), math.MaxInt64, math.MaxInt64)
	for again := true; again; again = r.Restart() {
		for _, samples := range j.history {
			r.Add(samples)
		}
	}
	for _, id := range aggregate.Stale(j.Entity) {
		stale = append(stale, r.Series(id))
	}
	return stale
}

func (j *journaled) read(q *pb.Query, at int64) (value any, precision aggregate.Precision) {
	aggregate.Read(j.Entity, nil, func(view *pb.Entity) { value, precision = aggregate.Evaluate(view, q, at) })
	return value, precision
}

func TestRemovedSamplesNeverCountAsExact(t *testing.T) {
	for seed := range uint64(120) {
		r := rand.New(rand.NewPCG(seed, 80))
		s := randomStream(r, []int{5, 60, 1500}[seed%3])
		var kept, removed []event
		var at int64
		share := r.Float64()
		for i := range s.events {
			s.events[i].time += int64(i) // the order of equal samples is not kept
			at = max(at, s.events[i].time)
			if r.Float64() < share {
				removed = append(removed, s.events[i])
			} else {
				kept = append(kept, s.events[i])
			}
		}
		corrected, clean := newJournaled(s.shape), newJournaled(s.shape)
		clean.add(kept...)
		corrected.add(s.events...)
		corrected.remove(removed...)
		for _, rebuilt := range []bool{false, true} {
			for _, q := range s.queries(r) {
				got, precision := corrected.read(q, at)
				want, best := clean.read(q, at)
				wrong := precision == aggregate.Exact && best == aggregate.Exact && !within(got, want, 1e-7)
				if wrong || rebuilt && len(kept) <= aggregate.MaxSamples && precision > best {
					t.Fatalf("seed %d, rebuilt %v, %v: got %v (%d), want %v (%d)", seed, rebuilt, q, got, precision, want, best)
				}
			}
			ok, err := aggregate.Rebuild(corrected.Entity, corrected.replay())
			if !ok || err != nil || len(aggregate.Stale(corrected.Entity)) > 0 {
				t.Fatalf("seed %d: the rebuild returned %v, %v", seed, ok, err)
			}
		}
	}
}

func TestRebuildKeepsSamplesThatArriveDuringTheReplay(t *testing.T) {
	j := newJournaled(&pb.Shape{Id: 1, AllTime: true, Moments: true})
	want := func(a appv1.Aggregate, value int64, precision aggregate.Precision) {
		t.Helper()
		got, p := j.read(&pb.Query{Series: 1, Aggregate: a, Input: appv1.Type_TYPE_INT}, epoch+10*day)
		if got != value || p != precision {
			t.Errorf("%v is %v (%d), want %d (%d)", a, got, p, value, precision)
		}
	}
	huge := event{epoch + 1, int64(900)}
	j.add(event{epoch, int64(1)}, huge, event{epoch + 5*day, int64(2)})
	j.remove(huge)
	want(appv1.Aggregate_AGGREGATE_SUM, 3, aggregate.Exact)
	want(appv1.Aggregate_AGGREGATE_MAX, 900, aggregate.Incomplete)
	for _, meanwhile := range []event{{epoch - 1, int64(4)}, {epoch + 5*day + 1, int64(8)}} {
		replayed := j.replay()
		j.add(meanwhile)
		ok, err := aggregate.Rebuild(j.Entity, replayed)
		if late := meanwhile.time < epoch; ok == late || err != nil {
			t.Fatalf("after %v, the rebuild returned %v, %v", meanwhile, ok, err)
		}
	}
	want(appv1.Aggregate_AGGREGATE_SUM, 15, aggregate.Exact)
	want(appv1.Aggregate_AGGREGATE_MAX, 8, aggregate.Exact)
}
