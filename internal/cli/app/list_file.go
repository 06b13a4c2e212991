package app

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/apps/appjson"
	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/cli/datafile"
	"github.com/granary-dev/granary/internal/dataset/tabular"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// keyAliases are usual names of the column with a list's keys.
var keyAliases = map[bool][]string{
	false: {"name", "domain", "email", "id", "code"},
	true:  {"network", "cidr", "range", "prefix", "subnet", "ip", "address"},
}

// hasOnlyKeys reports whether the file of a list has one key on each line, and no header.
func hasOnlyKeys(s *appv1.ListSpec, flags *datafile.Flags) bool {
	return len(s.Columns)+len(flags.Map)+len(flags.Columns) == 0
}

// readListFile checks the whole file before anything is sent.
func readListFile(ctx context.Context, a *cli.App, path string, s *appv1.ListSpec, flags *datafile.Flags,
) ([]*appv1.ListRow, error) {
	in, err := datafile.Open(a, path, flags)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	t, err := openListFile(ctx, in, s, flags)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.Name, err)
	}
	rows, bad, err := readListRows(t, s, hasOnlyKeys(s, flags), &in.Rejects)
	if err == nil {
		err = in.SaveRejects(t)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", in.Name, err)
	case bad > 0 && (flags.Rejects == "" || len(rows) == 0):
		return nil, in.RowFailure("the list is unchanged",
			"fix the file, name its column of keys with --map key=COLUMN, or skip bad rows with --rejects FILE")
	case len(rows) == 0: // a failed download must not empty the list
		return nil, cli.Fail("to remove all rows, pass --clear", "%s has no rows; the list is unchanged", in.Name)
	case bad > 0:
		fmt.Fprintf(a.Err, "skipped %s; see %s\n", cli.Plural(bad, "bad row"), cli.Plain(flags.Rejects))
	}
	return rows, nil
}

func openListFile(ctx context.Context, in *datafile.File, s *appv1.ListSpec, flags *datafile.Flags,
) (*tabular.Table, error) {
	fields := []tabular.Field{{Name: spec.ListKey}}
	for _, alias := range keyAliases[s.Cidr] {
		if spec.Index(s.Columns, alias) < 0 {
			fields[0].Aliases = append(fields[0].Aliases, alias)
		}
	}
	for _, c := range s.Columns {
		fields = append(fields, tabular.Field{Name: c.Name, Omittable: true})
	}
	o := flags.Options.Options
	if hasOnlyKeys(s, flags) {
		o.Columns, o.Delimiter = []string{spec.ListKey}, cmp.Or(o.Delimiter, ",")
	}
	return tabular.Open(ctx, in.Reader(), fields, o)
}

func readListRows(t *tabular.Table, s *appv1.ListSpec, onlyKeys bool, rejects *tabular.Rejects,
) (rows []*appv1.ListRow, bad int, _ error) {
	for r, err := range t.Rows() {
		if err != nil {
			return nil, 0, err
		}
		excluded := r.Err == nil && !t.Where.Matches(r)
		if excluded && r.Err == nil || onlyKeys && isComment(r, s) {
			continue
		}
		row := listRowOf(r, t.Columns, s)
		if onlyKeys && (strings.ContainsAny(row.Key, ";|") || strings.Contains(row.Key, " #")) {
			r.Fail(t.Columns[0], "has several values or a comment; if it is one key, pass --columns key")
		}
		if onlyKeys && len(rows)+bad == 0 && isHeader(row.Key, s) {
			r.Fail(t.Columns[0], "looks like a header; if it is a key, pass --columns key")
		}
		switch {
		case r.Err == nil && len(rows) == app.MaxListRows:
			err = fmt.Errorf("a list may have at most %s rows", cli.Count(app.MaxListRows))
		case r.Err == nil:
			rows = append(rows, row)
		case r.Err.NeedsOption:
			err = r.Err
		default:
			bad++
			err = rejects.Add(r.Err)
		}
		if err != nil {
			return nil, 0, err
		}
	}
	return rows, bad, nil
}

func isHeader(key string, s *appv1.ListSpec) bool {
	name := strings.ToLower(key)
	return name == spec.ListKey || name != "id" && slices.Contains(keyAliases[s.Cidr], name) // ID is also a country
}

// isComment leaves a hashtag as a key.
func isComment(r *tabular.Row, s *appv1.ListSpec) bool {
	rest, marked := strings.CutPrefix(cmp.Or(r.Cells...), "#")
	return marked && (s.Cidr || rest == "" || rest[0] == ' ' || rest[0] == '#')
}

// listRowOf records a problem in the row. The first column has the key.
func listRowOf(r *tabular.Row, columns []*tabular.Column, s *appv1.ListSpec) *appv1.ListRow {
	if r.Err != nil {
		return &appv1.ListRow{}
	}
	key := r.Text(columns[0])
	if r.MissingText(columns[0]) || !r.Missing(columns[0]) { // NA is also a country
		key = r.ID(columns[0], table.MaxKeyBytes)
	}
	values := appjson.Object{}
	for i, c := range s.Columns {
		if value := cellValue(r, columns[i+1], c.Type); value != nil {
			values = values.With(c.Name, value)
		}
	}
	row := &appv1.ListRow{Key: strings.Clone(key), Json: string(values.Close())}
	if _, err := (plan.ListFormat{Declared: s, Stored: s}).Parse(row); err != nil {
		r.FailCell(nil, err.Error())
	}
	return row
}

func cellValue(r *tabular.Row, c *tabular.Column, t appv1.Type) any {
	switch {
	case !c.Present() || r.MissingText(c):
		return nil
	case t == appv1.Type_TYPE_STRING:
		return r.Name(c)
	case r.Missing(c):
		return nil
	case t == appv1.Type_TYPE_BOOL:
		return r.Bool(c)
	case t == appv1.Type_TYPE_TIME:
		return r.Time(c)
	}
	return r.Number(c)
}
