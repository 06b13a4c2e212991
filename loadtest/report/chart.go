package report

import (
	"fmt"
	"math"
	"strings"
)

// The plot area in the SVG's coordinates. page.html uses the same numbers.
const (
	plotLeft, plotRight = 70.0, 950.0
	plotTop, plotBottom = 26.0, 236.0
)

// chart is a line chart in SVG coordinates.
type chart struct {
	Title, Note    string
	XTicks, YTicks []label
	Lines          []line
	// Markers are vertical lines. Bands are shaded ranges, and Tips are invisible ranges with a tooltip.
	Markers     []marker
	Bands, Tips []band
}

type label struct {
	At   float64
	Text string
}

// marker is a vertical line that ends at Top, below its label.
type marker struct {
	label
	Top float64
}

type band struct {
	At, Width float64
	Text      string
}

// line is a series. Class selects its style in page.html.
type line struct{ Name, Class, Path string }

// series is a line before scaling. A NaN is a gap.
type series struct {
	name, class string
	x, y        []float64
}

// axis maps values to coordinates.
type axis struct {
	low, high float64
	from, to  float64
	log       bool
	ticks     []float64
}

func (a axis) at(v float64) float64 {
	fraction := (v - a.low) / (a.high - a.low)
	if a.log {
		fraction = math.Log(v/a.low) / math.Log(a.high/a.low)
	}
	return math.Round(10*(a.from+min(max(fraction, 0), 1)*(a.to-a.from))) / 10
}

func (a axis) labels(format func(float64) string) (labels []label) {
	for _, v := range a.ticks {
		labels = append(labels, label{a.at(v), format(v)})
	}
	return labels
}

// roundStep returns the smallest of 1, 2 and 5 times a power of ten that is at least v.
func roundStep(v float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, factor := range []float64{1, 2, 5} {
		if factor*power >= v {
			return factor * power
		}
	}
	return 10 * power
}

// extent returns the range of the positive values, or 1 and 1 if there are none.
func extent(all []series) (low, high float64) {
	low = math.Inf(1)
	for _, s := range all {
		for _, y := range s.y {
			if y > 0 {
				low, high = min(low, y), max(high, y)
			}
		}
	}
	if high == 0 {
		return 1, 1
	}
	return low, high
}

func rateAxis(all []series) axis {
	_, high := extent(all)
	a, step := axis{from: plotBottom, to: plotTop, ticks: []float64{0}}, roundStep(high/6)
	for a.high < high {
		a.high = step * float64(len(a.ticks))
		a.ticks = append(a.ticks, a.high)
	}
	return a
}

// latencyAxis is logarithmic, so that a failover does not flatten the rest of the run.
func latencyAxis(all []series) axis {
	low, high := extent(all)
	first := math.Floor(math.Log10(low))
	last := max(math.Ceil(math.Log10(high)), first+1)
	a := axis{low: math.Pow(10, first), high: math.Pow(10, last), from: plotBottom, to: plotTop, log: true}
	for exponent := first; exponent <= last; exponent++ {
		power := math.Pow(10, exponent)
		if a.ticks = append(a.ticks, power); last-first <= 2 && exponent < last {
			a.ticks = append(a.ticks, 2*power, 5*power)
		}
	}
	return a
}

func timeAxis(seconds float64) axis {
	a, unit := axis{high: max(seconds, 0.01), from: plotLeft, to: plotRight}, 1.0
	for _, larger := range []float64{60, 3600} {
		if seconds >= 5*larger {
			unit = larger
		}
	}
	step := unit * roundStep(a.high/unit/12)
	for i := 0.0; i*step <= a.high; i++ {
		a.ticks = append(a.ticks, i*step)
	}
	return a
}

// draw adds the series that have any points.
func (c *chart) draw(x, y axis, all []series) {
	for _, s := range all {
		var path strings.Builder
		gap := true
		for i, v := range s.y {
			switch {
			case math.IsNaN(v):
			case gap: // the empty segment makes a lone point visible
				fmt.Fprintf(&path, "M%v %vh0", x.at(s.x[i]), y.at(v))
			default:
				fmt.Fprintf(&path, "L%v %v", x.at(s.x[i]), y.at(v))
			}
			gap = math.IsNaN(v)
		}
		if path.Len() > 0 {
			c.Lines = append(c.Lines, line{s.name, s.class, path.String()})
		}
	}
}
