package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/tabwriter"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// write saves the report in every format and prints it.
func (r *report) write(o *options) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	files := map[string]string{"json": string(data) + "\n", "md": r.format(markdown), "svg": r.chart()}
	for extension, content := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(o.out, "results."+extension), []byte(content), 0o644))
	}
	if o.json {
		fmt.Print(files["json"])
	} else {
		fmt.Printf("\n%sSaved results.json, results.md and results.svg in %s\n", r.format(aligned), o.out)
	}
	return err
}

// format lays out the figures of every system, the ratios, the costs of decisions, and the parts of long runs.
func (r *report) format(layout func([][]string) string) string {
	figures := [][]string{{
		"Workload", "System", "Result", "Range", "Events/s", "p50 ms", "p99 ms", "Server µs", "Generator µs", "Allocs",
		"Peak MiB",
	}}
	ratios := [][]string{{"Workload", "Comparison", "Figure", "Result", "Range", "Target"}}
	rounds := 0
	for _, t := range r.Tables {
		for _, row := range t.Rows {
			s := row.Summary[t.Figure]
			cells := []string{t.Name, row.Name, number(s.Median) + " " + t.Figure.unit(), s.span()}
			cells = append(cells, row.cells(rate, p50, p99, serverCPU, generatorCPU, allocs, memory)...)
			figures, rounds = append(figures, cells), max(rounds, len(row.Runs))
		}
		for _, c := range t.Ratios {
			name := strings.TrimSuffix(c.Subject+" / "+c.Reference, " / ")
			ratios = append(ratios, []string{t.Name, name, c.Figure.unit(), number(c.Median), c.span(), c.verdict()})
		}
	}
	text := fmt.Sprintf("Medians; rounds: %d; %s. CPU time (µs) and allocations are per event.\n\n%s\n",
		rounds, r.Machine, layout(figures))
	for _, rows := range [][][]string{ratios, r.costs(), r.intervals(), r.phases(), r.overloadRuns()} {
		if len(rows) > 1 {
			text += layout(rows) + "\n"
		}
	}
	return text
}

func (r *report) costs() [][]string {
	rows := [][]string{{"Workload", "System", "Server µs", "Written B", "Stored B", "Peak RSS B", "Heap B per card"}}
	for _, t := range r.Tables {
		for _, row := range t.Rows {
			if _, ok := row.Summary[memoryBytes]; ok {
				cells := row.cells(serverCPU, writtenBytes, storedBytes, memoryBytes, cardHeap)
				rows = append(rows, append([]string{t.Name, row.Name}, cells...))
			}
		}
	}
	return rows
}

func (r *report) intervals() [][]string {
	rows := [][]string{{"Workload", "System", "Interval", "Events/s", "p99 ms", "Server µs", "Backlog", "Log B",
		"Written B"}}
	for _, t := range r.Tables {
		for _, row := range t.Rows {
			for i := 1; row.Summary[rate.in(i)].Median > 0; i++ {
				cells := row.cells(rate.in(i), p99.in(i), serverCPU.in(i), backlog.in(i), logBytes.in(i), writtenBytes.in(i))
				rows = append(rows, append([]string{t.Name, row.Name, strconv.Itoa(i)}, cells...))
			}
		}
	}
	return rows
}

func (r *report) phases() [][]string {
	rows := [][]string{{"System", "Phase", "Calls", "p50 ms", "p99 ms", "× quiet p99", "Degraded", "Refused", "Seconds"}}
	for _, t := range r.Tables {
		if t.Figure != slowdown {
			continue
		}
		for _, row := range t.Rows {
			for _, p := range phases {
				rows = append(rows, row.phase(p.name))
			}
		}
	}
	return rows
}

func (r *report) overloadRuns() [][]string {
	rows := [][]string{{"System", "Run", "Capacity/s", "Complete at 2×", "Complete at 4×", "Late calls at 2×",
		"Late calls at 4×", "Bottleneck"}}
	for _, t := range r.Tables {
		if t.Figure != goodput4x {
			continue
		}
		for _, row := range t.Rows {
			for i, run := range row.Runs {
				cells := []string{row.Name, strconv.Itoa(i + 1)}
				for _, f := range []figure{capacity, goodput2x, goodput4x, lateCalls2x, lateCalls4x} {
					cells = append(cells, number(run[f]))
				}
				rows = append(rows, append(cells, run.bottleneck()))
			}
		}
	}
	return rows
}

func (r row) phase(name string) []string {
	cells := []string{r.Name, name}
	for _, f := range []figure{answered, p50, p99, slowdown, degraded, refused} {
		cells = append(cells, r.cells(f.beside(name))...)
	}
	seconds := number(r.Summary[workSeconds.beside(name)].Median)
	if r.Summary[cutOff.beside(name)].Max > 0 {
		seconds = "cut off at " + seconds
	}
	return append(cells, seconds)
}

// describe lists some figures with their units.
func (r result) describe(figures ...figure) string {
	var parts []string
	for _, f := range figures {
		parts = append(parts, number(r[f])+" "+f.unit())
	}
	return strings.Join(parts, ", ")
}

// cells returns the median of each figure, or a dash if the row lacks it.
func (r row) cells(figures ...figure) (cells []string) {
	for _, f := range figures {
		cell := "-"
		if s, ok := r.Summary[f]; ok {
			cell = number(s.Median)
		}
		cells = append(cells, cell)
	}
	return cells
}

func (s summary) span() string { return number(s.Min) + "–" + number(s.Max) }

func (r ratio) verdict() string {
	if r.Met == nil {
		return "-"
	}
	bound, verdict := "≤", "missed"
	if r.Figure.higherIsBetter() {
		bound = "≥"
	}
	if *r.Met {
		verdict = "met"
	}
	if r.Figure.inEachRun() {
		bound = "each run " + bound
	}
	return fmt.Sprintf("%s %v, %s", bound, r.Target, verdict)
}

// number rounds to three significant digits.
func number(x float64) string {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'e', 2, 64), 64)
	if x <= 0 {
		return "0"
	}
	decimals := max(2-int(math.Floor(math.Log10(x))), 0)
	return message.NewPrinter(language.English).Sprintf("%."+strconv.Itoa(decimals)+"f", x)
}

func aligned(rows [][]string) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, cells := range rows {
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	_ = w.Flush() // a strings.Builder never fails
	return text.String()
}

func markdown(rows [][]string) string {
	var text strings.Builder
	for i, cells := range rows {
		for _, cell := range cells {
			text.WriteString("| " + strings.ReplaceAll(cell, "|", `\|`) + " ")
		}
		text.WriteString("|\n")
		if i == 0 {
			text.WriteString(strings.Repeat("|---", len(cells)) + "|\n")
		}
	}
	return text.String()
}
