package eval

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/granary-dev/granary/cli"
)

// report is a result laid out for a terminal or a web page.
type report struct {
	Title, Verdict string
	Facts          []cli.Figure
	Tables         []*table
	Charts         []chart
	Notes          []string
}

// table has a name and its figures in each row. One without a title compares methods, and has Granary first.
type table struct {
	Title  string
	Header []string
	Rows   [][]string
}

// english groups the digits of large numbers.
var english = message.NewPrinter(language.English)

// newReport starts a report. replayed and tested describe those rows, after their number.
func (s *summary) newReport(title, replayed, tested string) *report {
	r := &report{Title: title, Verdict: s.Verdict}
	r.fact("data", "%s", s.Data)
	r.fact("replayed", "%d %s", s.Replayed, replayed)
	r.fact("test period", "%s", s.describe())
	r.fact("tested", "%d %s", s.Tested, tested)
	if s.Rejected > 0 {
		r.note("Events refused by the node: %d. The first: %s", s.Rejected, s.FirstRejection)
	}
	return r
}

func (r *report) fact(name, format string, args ...any) {
	r.Facts = append(r.Facts, cli.Figure{name, cli.Plain(english.Sprintf(format, args...))})
}

func (r *report) note(format string, args ...any) {
	r.Notes = append(r.Notes, english.Sprintf(format, args...))
}

// noteCount adds a note on a number, unless that is 0.
func (r *report) noteCount(n int, format string, args ...any) {
	if n > 0 {
		r.note(format, append([]any{n}, args...)...)
	}
}

func (r *report) table(title string, header ...string) *table {
	t := &table{Title: title, Header: header}
	r.Tables = append(r.Tables, t)
	return t
}

func (t *table) add(cells ...string) { t.Rows = append(t.Rows, cells) }

// compare adds a table of the methods, and draws their curves in the charts. A Y axis grows to fit them.
func (r *report) compare(methods []method, metrics []string, charts ...chart) {
	r.table("", append([]string{"Ranked by"}, metrics...)...).Rows = column(methods, method.cells)
	for i, c := range charts {
		for _, m := range methods {
			c.Curves = append(c.Curves, curve{m.Method, m.curves[i]})
			for _, p := range m.curves[i] {
				c.Y.max = max(c.Y.max, math.Ceil(p.y*20)/20)
			}
		}
		r.Charts = append(r.Charts, c)
	}
}

// percent keeps a small share from rounding to zero.
func percent(v float64) string {
	if v > 0 && v < 0.01 {
		return fmt.Sprintf("%.2g%%", 100*v)
	}
	return fmt.Sprintf("%.1f%%", 100*v)
}

func (r *report) print(a *cli.App) error {
	fmt.Fprintln(a.Out, cli.Reflow(cli.Plain(r.Verdict)))
	err := a.PrintFigures(append(r.Facts, cli.Figure{})...)
	for _, t := range r.Tables {
		if t.Title != "" {
			fmt.Fprintln(a.Out, cli.Plain(t.Title))
		}
		titles := column(t.Header, func(title string) string { return ">" + strings.ToUpper(title) })
		titles[0] = titles[0][1:] // only figures are aligned to the right
		table := a.NewTable(titles...)
		for _, row := range t.Rows {
			err = cmp.Or(err, table.Row(row...))
		}
		err = cmp.Or(err, table.Flush())
		fmt.Fprintln(a.Out)
	}
	for _, note := range r.Notes {
		fmt.Fprint(a.Out, cli.Reflow(cli.Plain(note)))
	}
	return err
}

//go:embed report.html
var page string

// writeHTML writes a page that has no scripts and loads nothing.
func (r *report) writeHTML(w io.Writer) error {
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
