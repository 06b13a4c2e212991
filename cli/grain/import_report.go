package grain

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/importer"
	"github.com/granary-dev/granary/dataset/tabular"
)

type importJSON struct {
	ImportID       string            `json:"importId,omitempty"`
	Event          string            `json:"event,omitempty"`
	File           string            `json:"file"`
	Part           string            `json:"part,omitempty"`
	OtherParts     []string          `json:"otherParts,omitempty"`
	DryRun         bool              `json:"dryRun"`
	Columns        []*tabular.Column `json:"columns"`
	IgnoredColumns []string          `json:"ignoredColumns"`
	KeptColumns    []*tabular.Column `json:"keptColumns,omitempty"`
	DroppedColumns []string          `json:"droppedColumns,omitempty"`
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
	Feed           string            `json:"feed,omitempty"`
	Merged         int               `json:"merged,omitempty"`
	Replaced       int               `json:"replaced,omitempty"`
	// UnmatchedLabels is nil if no labels were checked.
	UnmatchedLabels *int `json:"unmatchedLabels,omitempty"`
	// Report is nil after a dry run without a node.
	*importer.Report
}

func (r *importRun) show(files ...*importFile) error {
	if r.app.JSON() && len(files) == 1 {
		return r.app.PrintJSON(r.reportOf(files[0]))
	} else if r.app.JSON() {
		var reports []importJSON
		for _, f := range files {
			reports = append(reports, r.reportOf(f))
		}
		return r.app.PrintJSON(map[string]any{"files": reports})
	}
	for i, f := range files {
		if i > 0 {
			fmt.Fprintln(r.app.Out)
		}
		err := r.showFile(f)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *importRun) reportOf(f *importFile) importJSON {
	s := f.events.Summary
	report := importJSON{
		File: f.in.Name, DryRun: r.options.DryRun, Columns: s.Table.Columns, IgnoredColumns: s.Table.Ignored(),
		First: s.First, Last: s.Last, Rows: s.Rows, Duplicates: s.Duplicates, Invalid: s.Bad, Skipped: s.Skipped,
		Part: s.Table.Part, OtherParts: s.Table.OtherParts, Filtered: s.Filtered, UnpaidBy: s.Unpaid, Totals: s.Totals,
		FirstRows: []map[string]any{}, Report: f.report, KeptColumns: s.Table.Kept, Event: f.eventType, ImportID: r.id,
		UnmatchedLabels: f.unmatched, Replaced: s.Replaced,
	}
	if feed := s.Table.Feed; feed != nil {
		report.Feed, report.Merged = feed.Format, feed.Merged
	}
	if f.onlyDeclared {
		report.KeptColumns, report.DroppedColumns = nil, s.Dropped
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
	return report
}

func (r *importRun) showFile(file *importFile) error {
	report, s := r.reportOf(file), file.events.Summary
	figures := append(report.fileFigures(), report.eventFigures()...)
	if report.Event != "" {
		figures = slices.Insert(figures, 0, cli.Figure{"file", cli.Plain(report.File)}, cli.Figure{"event", report.Event})
	}
	if s.Bad > 0 || file.report != nil && file.report.Refused > 0 {
		figures = append(figures, cli.Figure{"rejects", cli.Plain(file.flags.Rejects)})
	}
	if err := r.app.PrintFigures(slices.DeleteFunc(figures,
		func(f cli.Figure) bool { return f[1] == "" })...); err != nil {
		return err
	}
	return showPreview(r.app, s.Preview)
}

// showPreview prints the first rows, without the columns that are empty in all of them.
func showPreview(a *cli.App, rows []dataset.Preview) error {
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
	t := a.NewTable(titles...)
	for _, row := range cells {
		if err := t.Row(row...); err != nil {
			return err
		}
	}
	return t.Flush()
}

func previewText(v dataset.Value) string {
	switch value := v.Value.(type) {
	case nil:
		return ""
	case time.Time:
		return value.Format(time.RFC3339Nano)
	case json.RawMessage:
		var compact bytes.Buffer
		_ = json.Compact(&compact, value) // leaves it empty if there is no payload
		return cli.Clip(strings.NewReplacer(`\\`, `\\`, `\u003e`, ">", `\u0026`, "&").Replace(compact.String()), 100)
	}
	return cli.Clip(fmt.Sprint(v.Value), 32)
}

func (r importJSON) fileFigures() []cli.Figure {
	var matched, kept, unset []string
	for _, c := range r.KeptColumns {
		if c.Field == c.Name {
			kept = append(kept, c.Name)
		} else {
			kept = append(kept, c.Field+"="+c.Name)
		}
	}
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
	rows := cli.Count(r.Rows)
	if !r.First.IsZero() {
		rows += fmt.Sprintf(", from %s to %s", r.First.Format(time.RFC3339), r.Last.Format(time.RFC3339))
	}
	part := r.Part
	if len(r.OtherParts) > 0 {
		part += " (not " + tabular.List(r.OtherParts) + ")"
	}
	dropped := tabular.List(r.DroppedColumns)
	if dropped != "" {
		dropped += " (undeclared; to store them, declare them or set store: all)"
	}
	figures := []cli.Figure{
		{"read", cli.Plain(part)},
		{"feed", r.Feed},
		{"columns", cli.Plain(tabular.List(matched))},
		{"kept columns", cli.Plain(tabular.List(kept))},
		{"not stored", cli.Plain(dropped)},
		{"ignored columns", cli.Plain(tabular.List(r.IgnoredColumns))},
		{"unset fields", cli.Plain(tabular.List(unset))},
		{"rows", rows},
		{"merged", unlessZero(r.Merged, "further row")},
		{"replaced", unlessZero(r.Replaced, "row")},
		{"duplicates", unlessZero(r.Duplicates, "repeated row")},
		{"invalid", unlessZero(r.Invalid, "row")},
		{"skipped", unlessZero(r.Skipped, "row")},
		{"filtered", unlessZero(r.Filtered, "row")},
		{"unpaid, left out", datafile.UnpaidText(r.UnpaidBy)},
	}
	for _, t := range r.Totals {
		figures = append(figures, cli.Figure{
			strings.TrimSpace(t.Currency + " " + t.Type + "s"),
			fmt.Sprintf("%s, total %s, median %s", cli.Count(t.Count), t.Total, t.Median),
		})
	}
	return figures
}

func (r importJSON) eventFigures() []cli.Figure {
	if r.Report == nil {
		return []cli.Figure{{"dry run", "no node answered, so the rows were not compared with earlier imports"}}
	}
	published, removed := "published", "removed"
	if r.DryRun {
		published, removed = "would publish", "would remove"
	}
	old, unmatched := "", ""
	if r.DryRun {
		old = unlessZero(r.Old, "old event")
	}
	if r.UnmatchedLabels != nil {
		unmatched = unlessZero(*r.UnmatchedLabels, "label")
	}
	return []cli.Figure{
		{published, cli.Plural(r.Published, "event")},
		{"needs --history or --live", old},
		{"already imported", unlessZero(r.AlreadyImported, "event")},
		{removed, unlessZero(r.Removed, "item")},
		{"unknown, hidden", unlessZero(r.HiddenKeys, "key")},
		{"still delisted", unlessZero(r.StillDelisted, "item")},
		{"unmatched", unmatched},
		{"refused", unlessZero(r.Refused, "event")},
	}
}

func unlessZero(n int, noun string) string {
	if n == 0 {
		return ""
	}
	return cli.Plural(n, noun)
}
