// Package bruteforce checks the value of a feature against every sample that it covers. It is pure, so the simulator
// can use it.
//
// Invariant: it shares no code with the aggregates that it checks.
package bruteforce

import (
	"fmt"
	"math"
	"slices"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ExactSamples is the size of the largest window that must be exact.
const ExactSamples = 1024

// The documented errors of larger windows.
const (
	edgeFraction  = 32
	exactDistinct = 512
	distinctError = 5 * 0.044 // five standard errors
	quantileError = 0.01
	topFraction   = 64
)

// rounding is the relative error allowed for floating-point arithmetic.
const rounding = 1e-9

// Sample is an event that has the feature's field and meets its condition.
type Sample struct {
	// Earliest and Latest bound the event time, in Unix microseconds. They differ if it is the time of arrival.
	Earliest, Latest int64
	// Value is an int64, float64, bool, string or time.Time in UTC. It is nil if the feature has no field, or if
	// the event clears it.
	Value any
	// Optional means that the event may or may not have been stored.
	Optional bool
}

// window has the samples that may count. Those that need not are Optional.
type window struct {
	samples   []Sample
	required  int
	estimated bool
}

func newWindow(length int64, samples []Sample, at int64) (w window) {
	start := int64(math.MinInt64)
	if length > 0 {
		start = at - length
	}
	take := func(margin int64) {
		w.samples, w.required = w.samples[:0], 0
		for _, s := range samples {
			if s.Latest <= start-margin || s.Earliest > at {
				continue
			}
			if s.Optional = s.Optional || s.Earliest <= start+margin || s.Latest > at; !s.Optional {
				w.required++
			}
			w.samples = append(w.samples, s)
		}
	}
	if take(0); len(w.samples) > ExactSamples {
		w.estimated = true
		take(length / edgeFraction)
	}
	return w
}

// Check returns an error unless a feature may have the value got at an event time. Samples of the same time, and
// equally frequent values, may come in any order. Above [ExactSamples], no sample may be later than at.
func Check(f *appv1.Feature, samples []Sample, at int64, got any) error {
	w := newWindow(f.WindowMicros, samples, at)
	if want := w.check(f, at, got); want != "" {
		return fmt.Errorf("got %v, want %s (%d events in the window)", got, want, len(w.samples))
	}
	return nil
}

// check returns what the value should be, or "" if it is right.
func (w window) check(f *appv1.Feature, at int64, got any) string {
	least := 1
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_COUNT:
		return bounds{float64(w.required), float64(len(w.samples))}.check(got)
	case appv1.Aggregate_AGGREGATE_DISTINCT:
		return w.distinct().check(got)
	case appv1.Aggregate_AGGREGATE_STDDEV:
		least = 2
	}
	switch {
	case len(w.samples) == 0 && f.Aggregate == appv1.Aggregate_AGGREGATE_SUM:
		return bounds{}.check(got)
	case got == nil && w.required < least:
		return ""
	case got == nil && !f.Whole:
		return "a value"
	case len(w.samples) < least:
		return "null"
	}
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_TOP, appv1.Aggregate_AGGREGATE_LAST:
		list, isList := got.([]any)
		if !isList {
			list = []any{got}
		}
		n := max(1, int(f.N))
		if isList != (f.N > 0) || len(list) > n {
			return "a value of another length"
		} else if f.Aggregate == appv1.Aggregate_AGGREGATE_TOP {
			return w.checkTop(list, n)
		}
		return w.checkLast(list, n)
	case appv1.Aggregate_AGGREGATE_FIRST:
		return w.reversed().checkLast([]any{got}, 1)
	case appv1.Aggregate_AGGREGATE_SINCE_FIRST:
		return w.extreme(func(s Sample) bounds { return age(s, at) }, true).widen(rounding, 0).check(got)
	case appv1.Aggregate_AGGREGATE_SINCE_LAST:
		return w.extreme(func(s Sample) bounds { return age(s, at) }, false).widen(rounding, 0).check(got)
	case appv1.Aggregate_AGGREGATE_MIN, appv1.Aggregate_AGGREGATE_MAX:
		value := func(s Sample) bounds { return bounds{number(s.Value), number(s.Value)} }
		return w.extreme(value, f.Aggregate == appv1.Aggregate_AGGREGATE_MAX).check(got)
	}
	return w.numbers().bounds(f).check(got)
}

// reversed returns the window with time running backwards.
func (w window) reversed() window {
	w.samples = slices.Clone(w.samples)
	for i, s := range w.samples {
		w.samples[i].Earliest, w.samples[i].Latest = -s.Latest, -s.Earliest
	}
	return w
}

// number is NaN for a value that has no order.
func number(value any) float64 {
	switch v := value.(type) {
	case int64:
		return float64(v)
	case float64:
		return v
	case time.Time:
		return float64(v.UnixMicro())
	case bool:
		if v {
			return 1
		}
		return 0
	}
	return math.NaN()
}

func age(s Sample, at int64) bounds {
	return bounds{float64(at-s.Latest) / 1e6, float64(at-s.Earliest) / 1e6}
}

// extreme bounds the largest or smallest of a quantity.
func (w window) extreme(of func(Sample) bounds, largest bool) bounds {
	if !largest {
		return w.extreme(func(s Sample) bounds { return of(s).negate() }, true).negate()
	}
	all, atLeast := bounds{math.Inf(1), math.Inf(-1)}, math.Inf(-1)
	for _, s := range w.samples {
		b := of(s)
		if all = (bounds{min(all.low, b.low), max(all.high, b.high)}); !s.Optional {
			atLeast = max(atLeast, b.low)
		}
	}
	return bounds{max(all.low, atLeast), all.high}
}

// counts returns how often each value must and may occur.
func (w window) counts() (must, may map[any]int) {
	must, may = map[any]int{}, map[any]int{}
	for _, s := range w.samples {
		if may[s.Value]++; !s.Optional {
			must[s.Value]++
		}
	}
	return must, may
}

func (w window) distinct() bounds {
	must, may := w.counts()
	b := bounds{float64(len(must)), float64(len(may))}
	if w.estimated && len(may) >= exactDistinct {
		return b.widen(distinctError, 0)
	} else if w.estimated {
		b.low = min(b.low, max(1, b.low-1)) // two hashes may collide
	}
	return b
}

func (w window) checkTop(got []any, n int) string {
	must, may := w.counts()
	undercount := 0
	if w.estimated {
		undercount = len(w.samples) / topFraction
	}
	for i := range min(n, len(got)+1) {
		count := 0
		if i < len(got) {
			if count = may[got[i]]; count == 0 {
				return fmt.Sprintf("no %v at position %d", got[i], i+1)
			}
			delete(may, got[i])
			delete(must, got[i])
		}
		for _, s := range w.samples { // unlike the map, they have an order
			if must[s.Value] > count+undercount {
				return fmt.Sprintf("%v, which occurs %d times, at position %d or before", s.Value, must[s.Value], i+1)
			}
		}
	}
	return ""
}

func (w window) checkLast(got []any, n int) string {
	rest := slices.Clone(w.samples)
	// rank prefers the sample whose removal leaves the most freedom.
	rank := func(s Sample) int64 {
		if s.Optional {
			return math.MinInt64
		}
		return s.Earliest
	}
	for i := range min(n, len(got)+1) {
		newest, match := Sample{Optional: true}, -1
		for _, s := range rest {
			if rank(s) > rank(newest) {
				newest = s
			}
		}
		for j, s := range rest {
			if i < len(got) && s.Value == got[i] && s.Latest >= rank(newest) && (match < 0 || rank(s) > rank(rest[match])) {
				match = j
			}
		}
		if match >= 0 {
			rest = slices.Delete(rest, match, match+1)
		} else if !newest.Optional {
			return fmt.Sprintf("%v at position %d", newest.Value, i+1)
		} else if i < len(got) {
			return fmt.Sprintf("no %v at position %d", got[i], i+1)
		}
	}
	return ""
}
