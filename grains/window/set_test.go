package window

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
	windowv1 "github.com/granary-dev/granary/proto/granary/window/v1"
)

// tally is a window whose units have one bit per event.
type tally = *demandv1.Minute

func newCounter(t grainstest.T, shape Shape, lateness, idle time.Duration) *grainstest.Cluster {
	type state = *demandv1.Demand
	set := func(s state) Set[tally] {
		return Set[tally]{
			Shape: shape, Lateness: lateness, Idle: idle, Reminder: &demandv1.Idle{}, LateStream: "late",
			Open: &s.Open, Clock: &s.Clock, Late: &s.Late,
			Close: func(t *grains.Turn, w tally) { t.Publish("closed", w) },
			Merge: func(into, from tally) { into.Units += from.Units },
		}
	}
	add := func(t *grains.Turn, s state, e *demandv1.Sold) error {
		open, err := set(s).Add(t, e)
		for _, w := range open {
			w.Units += int64(e.Units)
		}
		return err
	}
	return grainstest.NewCluster(t, grains.Kind[state]{
		Name: "counter", Version: 1, Streams: []string{"closed", "late"},
		Handlers: grains.Handlers[state]{
			grains.On(add),
			grains.On(func(t *grains.Turn, s state, _ *demandv1.Idle) error { set(s).CloseIdle(t); return nil }),
			grains.On(func(t *grains.Turn, s state, _ grains.NoState) error { set(s).Flush(t); return nil }),
		},
	}.MustDefine())
}

func count(c *grainstest.Cluster, at time.Time, units int32) error {
	_, err := c.Publish("counter/1", grainstest.Event{Message: &demandv1.Sold{Units: units}, At: at, Now: c.Now()})
	return err
}

// recountAligned tries every window against every event.
func recountAligned(shape Shape, lateness int64, times []int64) (windows []tally, late int64) {
	for start := -200 * shape.step; start < 200e6; start += shape.step {
		w := &demandv1.Minute{StartMicros: start, EndMicros: start + shape.size}
		for i, at := range times {
			switch {
			case at < start || at >= w.EndMicros:
			case w.EndMicros <= slices.Max(times[:i+1])-lateness:
				late |= 1 << i
			default:
				w.Units |= 1 << i
			}
		}
		if w.Units != 0 {
			windows = append(windows, w)
		}
	}
	return windows, late
}

// recountSessions regroups all accepted events after each one.
func recountSessions(shape Shape, lateness int64, times []int64) (windows []tally, late int64) {
	accepted := map[int64]int64{}
	for i, at := range times {
		watermark := slices.Max(times[:i+1]) - lateness
		inOpen := func(w tally) bool { return w.StartMicros <= at && w.EndMicros > watermark }
		if at < watermark && !slices.ContainsFunc(windows, inOpen) {
			late |= 1 << i
			continue
		}
		accepted[at] |= 1 << i
		windows = nil
		for _, at := range slices.Sorted(maps.Keys(accepted)) {
			if len(windows) == 0 || at >= windows[len(windows)-1].EndMicros {
				windows = append(windows, &demandv1.Minute{StartMicros: at})
			}
			w := windows[len(windows)-1]
			w.EndMicros, w.Units = at+shape.size, w.Units|accepted[at]
		}
	}
	return windows, late
}

func TestSetMatchesRecount(t *testing.T) {
	for seed := range uint64(600) {
		r := rand.New(rand.NewPCG(seed, 0))
		seconds := func(n int) time.Duration { return time.Duration(r.IntN(n)) * time.Second }
		step, lateness, recount := time.Second+seconds(6), seconds(12), recountAligned
		shape := []Shape{Tumbling(step), Sliding(step+seconds(12), step), Session(step)}[seed%3]
		if shape.session {
			recount = recountSessions
		}
		c := newCounter(t, shape, lateness, time.Second)
		var times []int64
		for i := range 30 {
			times = append(times, cmp.Or(int64(3*i-r.IntN(20))*1e6, 1)) // 0 would mean no event time
			if err := count(c, time.UnixMicro(times[i]), 1<<i); err != nil {
				t.Fatal(err)
			}
		}
		want, wantLate := recount(shape, lateness.Microseconds(), times)
		watermark := slices.Max(times) - lateness.Microseconds()
		firstOpen := slices.IndexFunc(want, func(w tally) bool { return w.EndMicros > watermark })
		for _, want := range [][]tally{want[:firstOpen], want} {
			got := c.Stream("closed")
			if !slices.EqualFunc(got, want, func(a proto.Message, b tally) bool { return proto.Equal(a, b) }) {
				t.Fatalf("seed %d: closed %v, want %v", seed, got, want)
			}
			c.Advance(time.Minute)
		}
		if got := lateUnits(t, c); got != wantLate {
			t.Fatalf("seed %d: late events %b, want %b", seed, got, wantLate)
		}
	}
}

func lateUnits(t *testing.T, c *grainstest.Cluster) (units int64) {
	published := c.Stream("late")
	for _, m := range published {
		var e demandv1.Sold
		if err := m.(*windowv1.Late).Event.UnmarshalTo(&e); err != nil {
			t.Fatal(err)
		}
		units += int64(e.Units)
	}
	if counted := c.State("counter/1").(*demandv1.Demand).Late; int(counted) != len(published) {
		t.Fatalf("%d late events counted, %d published", counted, len(published))
	}
	return units
}

func TestIdleKeyClosesOnTime(t *testing.T) {
	for _, age := range []time.Duration{0, 1000 * time.Hour} {
		c := newCounter(t, Tumbling(time.Minute), 5*time.Second, 10*time.Second)
		start := c.Now().Add(-age)
		_ = count(c, start, 1)
		c.Advance(58 * time.Second)
		_ = count(c, start.Add(58*time.Second), 1)
		c.Advance(9 * time.Second)
		_, _ = c.Publish("counter/1", grainstest.Event{Message: &demandv1.Idle{}})
		early := len(c.Stream("closed"))
		c.Advance(time.Second)
		_ = count(c, start.Add(time.Minute), 1)
		if early != 0 || len(c.Stream("closed")) != 1 || lateUnits(t, c) != 0 {
			t.Errorf("age %v: %d closed early, then %v; late %v", age, early, c.Stream("closed"), c.Stream("late"))
		}
	}
}

func TestBacklogIsLateOnlyForWindowsThatClosed(t *testing.T) {
	c := newCounter(t, Tumbling(time.Minute), 5*time.Second, time.Hour)
	start := c.Now()
	_ = count(c, start, 1)
	c.Advance(2 * time.Hour)
	_ = count(c, start.Add(59*time.Second), 2)
	_ = count(c, start.Add(time.Minute), 4)
	if got := lateUnits(t, c); got != 2 {
		t.Errorf("%d late units, want 2", got)
	}
}

func TestFutureEventsMakeNoOthersLate(t *testing.T) {
	c := newCounter(t, Tumbling(time.Second), 0, 0)
	for _, ahead := range []time.Duration{time.Hour, time.Minute, 0} {
		if err := count(c, c.Now().Add(ahead), 1); (err != nil) != (ahead == time.Hour) {
			t.Errorf("%v ahead: %v", ahead, err)
		}
	}
	_, _ = c.Publish("counter/1", grainstest.Event{Message: grains.NoState(nil)})
	_ = count(c, c.Now().Add(-time.Hour), 1) // the flush has reset the watermark
	if len(c.Stream("closed")) != 2 || lateUnits(t, c) != 0 {
		t.Errorf("closed %v, late %v", c.Stream("closed"), c.Stream("late"))
	}
}

func TestValidateShape(t *testing.T) {
	for shape, valid := range map[Shape]bool{
		Sliding(time.Hour, time.Minute): true, Sliding(time.Hour, time.Second): false,
		Sliding(time.Second, time.Hour): false, Tumbling(0): false, Session(time.Hour): false,
	} {
		err := Set[tally]{Shape: shape, LateStream: "late", Open: new([]tally), Clock: new([]int64), Late: new(uint64),
			Close: func(*grains.Turn, tally) {}}.Validate()
		if (err == nil) != valid {
			t.Errorf("%+v: %v", shape, err)
		}
	}
}
