package bruteforce

import (
	"fmt"
	"math"
	"slices"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// bounds is a closed interval.
type bounds struct{ low, high float64 }

func (b bounds) negate() bounds { return bounds{-b.high, -b.low} }

func (b bounds) widen(relative, absolute float64) bounds {
	return bounds{b.low - relative*math.Abs(b.low) - absolute, b.high + relative*math.Abs(b.high) + absolute}
}

func (b bounds) check(got any) string {
	if x := number(got); x >= b.low && x <= b.high {
		return ""
	} else if b.high-b.low <= 1e3*rounding*math.Abs(b.high) {
		return fmt.Sprintf("%.12g", (b.low+b.high)/2)
	}
	return fmt.Sprintf("%.12g to %.12g", b.low, b.high)
}

// numbers has the sorted values of a window. Its bounds hold for any choice of the optional ones.
type numbers struct {
	required, optional, all []float64
	estimated               bool
}

func (w window) numbers() numbers {
	n := numbers{estimated: w.estimated}
	for _, s := range w.samples {
		if s.Optional {
			n.optional = append(n.optional, number(s.Value))
		} else {
			n.required = append(n.required, number(s.Value))
		}
	}
	n.all = slices.Concat(n.required, n.optional)
	slices.Sort(n.optional)
	slices.Sort(n.all)
	return n
}

func (n numbers) bounds(f *appv1.Feature) bounds {
	largest := max(-n.all[0], n.all[len(n.all)-1])
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_SUM:
		b, total := n.over(func(sum float64, _ int) float64 { return sum }), largest*float64(len(n.all))
		if f.Type == appv1.Type_TYPE_INT && total < 1<<53 {
			return b
		}
		return b.widen(0, rounding*total)
	case appv1.Aggregate_AGGREGATE_AVG:
		return n.over(func(sum float64, count int) float64 { return sum / float64(count) }).widen(0, rounding*largest)
	case appv1.Aggregate_AGGREGATE_STDDEV:
		// Another sample never lowers the sum of squared deviations.
		return bounds{
			math.Sqrt(squares(n.required) / float64(len(n.all)-1)),
			math.Sqrt(squares(n.all) / float64(max(1, len(n.required)-1))),
		}.widen(0, rounding*largest)
	case appv1.Aggregate_AGGREGATE_QUANTILE:
		return n.quantile(f.Q).widen(0, rounding*largest)
	}
	return bounds{math.NaN(), math.NaN()} // no value passes for an aggregate that is unknown here
}

// over bounds a function that grows with the sum. Its extremes take the smallest or the largest optional values.
func (n numbers) over(of func(sum float64, count int) float64) bounds {
	b := bounds{math.Inf(1), math.Inf(-1)}
	low := sum(n.required)
	high := low
	for i := 0; ; i++ {
		if count := len(n.required) + i; count > 0 {
			b = bounds{min(b.low, of(low, count)), max(b.high, of(high, count))}
		}
		if i == len(n.optional) {
			return b
		}
		low, high = low+n.optional[i], high+n.optional[len(n.optional)-1-i]
	}
}

// quantile counts ranks from both ends, among all samples but by the number of the required ones.
func (n numbers) quantile(q float64) bounds {
	at := func(rank float64) bounds {
		whole, fraction := math.Modf(rank)
		below, above := n.all[int(whole)], n.all[min(int(whole)+1, len(n.all)-1)]
		x := below + fraction*(above-below)
		if n.estimated {
			return bounds{x, x}.widen(0, quantileError*((1-fraction)*math.Abs(below)+fraction*math.Abs(above)))
		}
		return bounds{x, x}
	}
	steps := float64(max(0, len(n.required)-1))
	return bounds{at(q * steps).low, at(float64(len(n.all)-1) - (1-q)*steps).high}
}

func sum(values []float64) (total float64) {
	for _, x := range values {
		total += x
	}
	return total
}

func squares(values []float64) (total float64) {
	mean := sum(values) / float64(len(values))
	for _, x := range values {
		total += (x - mean) * (x - mean)
	}
	return total
}
