package eval

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"strings"
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// Report is a result laid out for a terminal or a web page.
type Report struct {
	Title   string
	Verdict string
	Facts   []Fact
	Tables  []Table
	Charts  []chart
	Notes   []string
}

// Fact describes the data or the protocol.
type Fact struct{ Name, Value string }

// Table has a name and its figures in each row.
type Table struct {
	// Title is optional. A table without one compares methods, and has Granary in its first row.
	Title  string
	Header []string
	Rows   [][]string
}

func (t *Table) add(cells ...string) { t.Rows = append(t.Rows, cells) }

// english groups the digits of large numbers.
var english = message.NewPrinter(language.English)

func (p Period) describe() string {
	format := func(t time.Time, open string) string {
		if t.IsZero() {
			return open
		}
		return strings.TrimSuffix(t.UTC().Format(time.DateTime+" MST"), " 00:00:00 UTC")
	}
	return "from " + format(p.From, "the start") + " until " + format(p.Until, "the end")
}

func (r Replay) rejections() []string {
	if r.Rejected == 0 {
		return nil
	}
	return []string{english.Sprintf("Events refused by the node: %d. The first: %s", r.Rejected, r.FirstRejection)}
}

//go:embed report.html
var page string

// WriteHTML writes a page that has no scripts and loads nothing.
func (r Report) WriteHTML(w io.Writer) error {
	return template.Must(template.New("report").Parse(page)).Execute(w, r)
}

// plotSize is the side of the square that report.html draws curves in.
const plotSize = 300

type chart struct {
	Title  string
	X, Y   axis
	Curves []curve
}

// axis runs from zero to max.
type axis struct {
	Label string
	max   float64
}

type curve struct {
	Method string
	points []point
}

type point struct{ x, y float64 }

type tick struct {
	X, Y           int
	XLabel, YLabel string
}

// Ticks returns the grid lines.
func (c chart) Ticks() (ticks []tick) {
	const n = 5
	for i := range n + 1 {
		label := func(a axis) string { return fmt.Sprintf("%.3g", a.max*float64(i)/n) }
		ticks = append(ticks, tick{plotSize * i / n, plotSize * (n - i) / n, label(c.X), label(c.Y)})
	}
	return ticks
}

// Polyline returns a curve's SVG coordinates. Points too close to tell apart are dropped to keep the page small.
func (c chart) Polyline(line curve) string {
	var b strings.Builder
	last := point{-1, -1}
	for _, p := range line.points {
		p = point{plotSize * p.x / c.X.max, plotSize * (1 - p.y/c.Y.max)}
		if math.Hypot(p.x-last.x, p.y-last.y) >= 0.5 {
			fmt.Fprintf(&b, "%.1f,%.1f ", p.x, p.y)
			last = p
		}
	}
	return b.String()
}
