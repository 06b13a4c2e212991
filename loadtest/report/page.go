package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/loadtest/driver"
)

// maxPoints bounds the points of a line, and with them the size of a long run's page.
const maxPoints = 440

//go:embed page.html
var pageText string

// Row is a line of a summary table.
type Row struct{ Name, Value string }

// Page is a result with the summaries that the command prints.
type Page struct {
	*Result
	Summary, Verification []Row
}

// Write renders the page. It has no scripts and loads nothing.
func (p Page) Write(w io.Writer) error {
	t, err := template.New("page").Funcs(template.FuncMap{
		"number": number, "ms": millis.Format, "join": strings.Join, "elapsed": elapsed, "target": targetText,
		"since": func(t time.Time) string { return elapsed(t.Sub(p.Load.Started).Round(time.Second / 10).Seconds()) },
	}).Parse(pageText)
	if err != nil {
		return err
	}
	headline := map[string]string{}
	for _, m := range p.metrics() {
		if m.measured && m.unit != percent {
			headline[m.name] = m.unit.Format(m.value)
		}
	}
	charts := append(p.timeCharts(), p.percentileChart())
	if p.Capacity != nil {
		charts = append(p.Capacity.charts(), charts...)
	}
	return t.Execute(w, struct {
		Page
		Headline map[string]string
		Charts   []chart
	}{p, headline, charts})
}

// targetText groups the digits in a phase's target.
func targetText(target string) string {
	words := strings.Fields(target)
	for i, word := range words {
		if v, err := strconv.ParseFloat(word, 64); err == nil {
			words[i] = number(v)
		}
	}
	return strings.Join(words, " ")
}

func elapsed(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	if d < 5*time.Minute {
		return fmt.Sprint(d.Round(10*time.Millisecond).Seconds(), " s")
	}
	text := d.Round(time.Second).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

// condense merges intervals into at most maxPoints. Rates are averaged and latencies keep their maximum, so that a
// stall stays visible. A short last interval joins the previous one, because its rate is mostly noise.
func condense(timeline []driver.Interval) (points []driver.Interval) {
	group := (len(timeline) + maxPoints - 1) / maxPoints
	for i, next := range timeline {
		if i == 0 || i%group == 0 && (i < len(timeline)-1 || next.Seconds > timeline[0].Seconds/2) {
			points = append(points, next)
			continue
		}
		p := &points[len(points)-1]
		mean := func(a, b float64) float64 { return (a*p.Seconds + b*next.Seconds) / (p.Seconds + next.Seconds) }
		worst := func(a, b driver.Latency) driver.Latency {
			return driver.Latency{P50: max(a.P50, b.P50), P99: max(a.P99, b.P99), Max: max(a.Max, b.Max)}
		}
		if p.Target != nil && next.Target != nil {
			p.Target = new(mean(*p.Target, *next.Target))
		}
		p.Rate, p.ReadRate = mean(p.Rate, next.Rate), mean(p.ReadRate, next.ReadRate)
		p.Latency, p.ReadLatency = worst(p.Latency, next.Latency), worst(p.ReadLatency, next.ReadLatency)
		p.Seconds, p.Errors = p.Seconds+next.Seconds, p.Errors+next.Errors
	}
	return points
}

func (p Page) timeCharts() []chart {
	points, end := condense(p.Load.Timeline), 0.0
	columns := map[string][]float64{}
	for _, i := range points {
		target := math.NaN()
		if i.Target != nil {
			target = *i.Target
		}
		for name, v := range map[string]float64{
			"time": i.Start + i.Seconds/2, "target": target, "events": i.Rate, "reads": i.ReadRate,
			"errors": float64(i.Errors) / i.Seconds, "p50": positive(i.Latency.P50), "p99": positive(i.Latency.P99),
			"max": positive(i.Latency.Max), "read p50": positive(i.ReadLatency.P50),
			"read p99": positive(i.ReadLatency.P99), "read max": positive(i.ReadLatency.Max),
		} {
			columns[name] = append(columns[name], v)
		}
		end = i.Start + i.Seconds
	}
	x := timeAxis(end)
	plot := func(title, note string, unit Unit, scale func([]series) axis, names ...string) chart {
		var all []series
		for _, name := range names {
			if name == "events" || slices.ContainsFunc(columns[name], func(v float64) bool { return v > 0 }) {
				all = append(all, series{name, strings.TrimPrefix(name, "read "), columns["time"], columns[name]})
			}
		}
		y := scale(all)
		c := chart{Title: title, Note: note, XTicks: x.labels(elapsed), YTicks: y.labels(unit.Format)}
		c.draw(x, y, all)
		p.annotate(&c, x)
		for n, i := range points {
			text := elapsed(i.Start)
			for _, s := range all {
				if !math.IsNaN(s.y[n]) {
					text += "\n" + s.name + ": " + unit.Format(s.y[n])
				}
			}
			c.Tips = append(c.Tips, band{x.at(i.Start), math.Ceil(x.at(i.Start+i.Seconds) - x.at(i.Start)), text})
		}
		return c
	}
	note := "Logarithmic scale. A gap means that nothing completed."
	if len(p.Load.Timeline) > maxPoints {
		note += " Each point shows the worst of several intervals."
	}
	charts := []chart{
		plot("Throughput", "Completed operations per second.", perSecond, rateAxis, "target", "reads", "events", "errors"),
		plot("Event latency", note, millis, latencyAxis, "max", "p99", "p50"),
	}
	if p.Load.Reads != nil {
		charts = append(charts, plot("Read latency", note, millis, latencyAxis, "read max", "read p99", "read p50"))
	}
	return charts
}

func positive(v float64) float64 {
	if v > 0 {
		return v
	}
	return math.NaN()
}

// annotate shades the warm-up and marks node changes. A marker has no label where that would overlap another.
func (p Page) annotate(c *chart, x axis) {
	if warmUp, err := time.ParseDuration(p.Settings["warm-up"]); err == nil && warmUp > 0 {
		c.Bands = []band{{plotLeft, x.at(warmUp.Seconds()) - plotLeft, "warm-up"}}
	}
	if p.Cluster == nil {
		return
	}
	const letterWidth = 6.5
	var free [2]float64 // where each row of labels has room
	for _, change := range p.Cluster.Changes {
		if change.Leadership {
			continue
		}
		m := marker{label: label{At: x.at(change.Time.Sub(p.Load.Started).Seconds())}, Top: plotTop}
		text := change.Node + " " + change.Change
		half := letterWidth * float64(len(text)) / 2
		if row := slices.IndexFunc(free[:], func(from float64) bool { return m.At-half >= from }); row >= 0 {
			m.Text, m.Top, free[row] = text, plotTop-4-14*float64(row), m.At+half
		}
		c.Markers = append(c.Markers, m)
	}
}

func (p Page) percentileChart() chart {
	// The x axis counts nines: 90% is 1 and 99% is 2. The maximum comes after the last percentile.
	const last = 6
	x := axis{high: last, from: plotLeft, to: plotRight}
	c := chart{Title: "Latency percentiles", Note: "The whole run after any warm-up. Logarithmic scale."}
	for nines, text := range []string{"min", "p90", "p99", "p99.9", "p99.99", "p99.999", "max"} {
		c.XTicks = append(c.XTicks, label{x.at(float64(nines)), text})
	}
	c.XTicks = append(c.XTicks, label{x.at(math.Log10(2)), "p50"})
	curve := func(name string, points []driver.Percentile) series {
		s := series{name: name, class: name}
		for _, point := range points {
			s.x, s.y = append(s.x, min(-math.Log10(1-point.Percentile/100), last)), append(s.y, positive(point.Millis))
		}
		return s
	}
	all := []series{curve("events", p.Load.Percentiles)}
	if p.Load.Reads != nil {
		all = append(all, curve("reads", p.Load.Reads.Percentiles))
	}
	y := latencyAxis(all)
	c.YTicks = y.labels(millis.Format)
	c.draw(x, y, all)
	return c
}
