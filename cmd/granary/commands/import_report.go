package commands

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/importer"
	"github.com/granary-dev/granary/internal/dataset/tabular"
)

type importJSON struct {
	File           string            `json:"file"`
	Part           string            `json:"part,omitempty"`
	OtherParts     []string          `json:"otherParts,omitempty"`
	DryRun         bool              `json:"dryRun"`
	Columns        []*tabular.Column `json:"columns"`
	IgnoredColumns []string          `json:"ignoredColumns"`
	First          time.Time         `json:"first,omitzero"`
	Last           time.Time         `json:"last,omitzero"`
	Rows           int               `json:"rows"`
	Duplicates     int               `json:"duplicates"`
	Invalid        int               `json:"invalid"`
	Skipped        int               `json:"skipped"`
	Filtered       int               `json:"filtered"`
	Unpaid         int               `json:"unpaid"`
	UnpaidBy       map[string]int    `json:"unpaidBy,omitempty"`
	Totals         []dataset.Total   `json:"totals,omitempty"`
	FirstRows      []map[string]any  `json:"firstRows"`
	// Report is nil after a dry run without a node.
	*importer.Report
}

func (r *importRun) show(in *inputFile, s *dataset.Summary, events *importer.Report) error {
	report := importJSON{
		File: in.name, DryRun: r.options.DryRun, Columns: s.Table.Columns, IgnoredColumns: s.Table.Ignored(),
		First: s.First, Last: s.Last, Rows: s.Rows, Duplicates: s.Duplicates, Invalid: s.Bad, Skipped: s.Skipped,
		Part: s.Table.Part, OtherParts: s.Table.OtherParts, Filtered: s.Filtered, UnpaidBy: s.Unpaid, Totals: s.Totals,
		FirstRows: []map[string]any{}, Report: events,
	}
	for _, n := range s.Unpaid {
		report.Unpaid += n
	}
	for _, row := range s.Preview {
		values := map[string]any{"line": row.Line}
		for _, v := range row.Values {
			values[v.Name] = v.Value
		}
		report.FirstRows = append(report.FirstRows, values)
	}
	if r.app.json() {
		return r.app.printJSON(report)
	}
	figures := append(report.fileFigures(), report.eventFigures()...)
	if s.Bad > 0 || events != nil && events.Refused > 0 {
		figures = append(figures, figure{"rejects", plain(r.input.rejects)})
	}
	if err := r.app.figures(slices.DeleteFunc(figures, func(f figure) bool { return f[1] == "" })...); err != nil {
		return err
	}
	return r.app.showPreview(s.Preview)
}

// showPreview prints the first rows, without the columns that are empty in all of them.
func (a *app) showPreview(rows []dataset.Preview) error {
	if len(rows) == 0 {
		return nil
	}
	titles, cells := []string{">LINE"}, make([][]string, len(rows))
	for i, row := range rows {
		cells[i] = []string{strconv.Itoa(row.Line)}
	}
	for column, v := range rows[0].Values {
		if !slices.ContainsFunc(rows, func(row dataset.Preview) bool { return previewText(row.Values[column]) != "" }) {
			continue
		}
		title := strings.ToUpper(v.Name)
		if v.Name == "amount" || v.Name == "cents" {
			title = ">" + title
		}
		titles = append(titles, title)
		for i, row := range rows {
			cells[i] = append(cells[i], previewText(row.Values[column]))
		}
	}
	fmt.Fprintln(a.Out)
	t := a.newTable(titles...)
	for _, row := range cells {
		if err := t.row(row...); err != nil {
			return err
		}
	}
	return t.flush()
}

func previewText(v dataset.Value) string {
	switch value := v.Value.(type) {
	case time.Time:
		return value.Format(time.RFC3339Nano)
	case json.RawMessage:
		var compact bytes.Buffer
		_ = json.Compact(&compact, value) // leaves it empty if there is no payload
		return clip(compact.String(), 100)
	}
	return clip(fmt.Sprint(v.Value), 32)
}

func (r importJSON) fileFigures() []figure {
	var matched, unset []string
	for _, c := range r.Columns {
		switch {
		case c.Constant != "":
			matched = append(matched, fmt.Sprintf("%s=%q", c.Field, c.Constant))
		case c.Present():
			matched = append(matched, c.Field+"="+c.Name)
		default:
			unset = append(unset, c.Field)
		}
	}
	rows := count(r.Rows)
	if !r.First.IsZero() {
		rows += fmt.Sprintf(", from %s to %s", r.First.Format(time.RFC3339), r.Last.Format(time.RFC3339))
	}
	part := r.Part
	if len(r.OtherParts) > 0 {
		part += " (not " + tabular.List(r.OtherParts) + ")"
	}
	figures := []figure{
		{"read", plain(part)},
		{"columns", plain(tabular.List(matched))},
		{"ignored columns", plain(tabular.List(r.IgnoredColumns))},
		{"unset fields", plain(tabular.List(unset))},
		{"rows", rows},
		{"duplicates", unlessZero(r.Duplicates, "repeated row")},
		{"invalid", unlessZero(r.Invalid, "row")},
		{"skipped", unlessZero(r.Skipped, "row")},
		{"filtered", unlessZero(r.Filtered, "row")},
		{"unpaid, left out", unpaidText(r.UnpaidBy)},
	}
	for _, t := range r.Totals {
		figures = append(figures, figure{
			strings.TrimSpace(t.Currency + " " + t.Type + "s"),
			fmt.Sprintf("%s, total %s, median %s", count(t.Count), t.Total, t.Median),
		})
	}
	return figures
}

func (r importJSON) eventFigures() []figure {
	if r.Report == nil {
		return []figure{{"dry run", "no node answered, so the rows were not compared with earlier imports"}}
	}
	published := "published"
	if r.DryRun {
		published = "would publish"
	}
	return []figure{
		{published, several(r.Published, "event")},
		{"already imported", unlessZero(r.AlreadyImported, "event")},
		{"refused", unlessZero(r.Refused, "event")},
	}
}

func unlessZero(n int, noun string) string {
	if n == 0 {
		return ""
	}
	return several(n, noun)
}
