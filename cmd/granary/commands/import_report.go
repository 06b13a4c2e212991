package commands

import (
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/importer"
	"github.com/granary-dev/granary/internal/tabular"
)

type importJSON struct {
	File           string            `json:"file"`
	DryRun         bool              `json:"dryRun"`
	Columns        []*tabular.Column `json:"columns"`
	IgnoredColumns []string          `json:"ignoredColumns"`
	First          time.Time         `json:"first,omitzero"`
	Last           time.Time         `json:"last,omitzero"`
	Rows           int               `json:"rows"`
	Duplicates     int               `json:"duplicates"`
	Invalid        int               `json:"invalid"`
	Skipped        int               `json:"skipped"`
	// Report is nil after a dry run without a node.
	*importer.Report
}

func (r *importRun) show(in *inputFile, s *dataset.Summary, events *importer.Report) error {
	report := importJSON{
		File: in.name, DryRun: r.options.DryRun, Columns: s.Table.Columns, IgnoredColumns: s.Table.Ignored(),
		First: s.First, Last: s.Last, Rows: s.Len + s.Duplicates + s.Bad + s.Skipped, Duplicates: s.Duplicates,
		Invalid: s.Bad, Skipped: s.Skipped, Report: events,
	}
	if r.app.format == formatJSON {
		return r.app.printJSON(report)
	}
	figures := append(report.fileFigures(), report.eventFigures()...)
	if s.Bad > 0 || events != nil && events.Refused > 0 {
		figures = append(figures, figure{"rejects", plain(r.input.rejects)})
	}
	return r.app.figures(slices.DeleteFunc(figures, func(f figure) bool { return f.value == "" })...)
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
	return []figure{
		{"columns", plain(tabular.List(matched))},
		{"ignored columns", plain(tabular.List(r.IgnoredColumns))},
		{"unset fields", plain(tabular.List(unset))},
		{"rows", rows},
		{"duplicates", unlessZero(r.Duplicates, "repeated row")},
		{"invalid", unlessZero(r.Invalid, "row")},
		{"skipped", unlessZero(r.Skipped, "row")},
	}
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
