package app

import (
	"context"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// keyAliases are usual names of the column with a list's keys.
var keyAliases = map[bool][]string{
	false: {"name", "domain", "email", "id", "code"},
	true:  {"network", "cidr", "range", "prefix", "subnet", "ip", "address"},
}

// readKeyList checks the whole file of a block list or a named list, and reports the rows that gave no key.
func readKeyList(ctx context.Context, a *cli.App, in *datafile.File, list dataset.KeyList, flags *datafile.Flags,
) error {
	o := flags.Options
	o.Reject = in.Rejects.Add
	read, err := list.Read(ctx, in.Reader(), o)
	if err == nil {
		err = in.SaveRejects(read.Table)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", in.Name, err)
	case read.Bad > 0 && read.Keys == 0 && flags.Rejects != "":
		return in.RowFailure("the list is unchanged", "fix the file, or name its column of keys with --map key=COLUMN")
	case read.Bad > 0 && flags.Rejects == "":
		return in.RowFailure("the list is unchanged",
			"fix the file, name its column of keys with --map key=COLUMN, or skip bad rows with --rejects FILE")
	}
	report := func(before string, n int, noun, after string) {
		if n > 0 {
			fmt.Fprintln(a.Err, before, cli.Plural(n, noun)+after)
		}
	}
	report("skipped", read.Bad, "bad row", "; see "+cli.Plain(flags.Rejects))
	report("skipped", read.Comments, "comment line", "")
	report("skipped", read.Empty, "row", " without a key")
	report("--where left out", read.Filtered, "row", "")
	report("warning: the file has", read.Patterns, "pattern", " for subdomains, but a list matches only whole texts")
	return nil
}

func readListFile(ctx context.Context, a *cli.App, path string, s *appv1.ListSpec, flags *datafile.Flags,
) (rows []*appv1.ListRow, _ error) {
	isCountry := func(name string) bool { return name == "id" }
	list := dataset.KeyList{
		Aliases: keyAliases[s.Cidr], Columns: spec.Names(s.Columns), Addresses: s.Cidr, MaxKeys: listkind.MaxListRows,
		Headers: slices.DeleteFunc(append([]string{spec.ListKey}, keyAliases[s.Cidr]...), isCountry),
		Take: func(key string, r *tabular.Row, columns []*tabular.Column) {
			row := listRowOf(key, r, columns, s)
			if r.Err == nil {
				rows = append(rows, row)
			}
		},
	}
	in, err := datafile.Open(a, path, flags)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	err = readKeyList(ctx, a, in, list, flags)
	if err == nil && len(rows) == 0 { // a failed download must not empty the list
		return nil, cli.Fail("to remove all rows, pass --clear", "the file has no rows; the list is unchanged")
	}
	return rows, err
}

// listRowOf records a problem in the row.
func listRowOf(key string, r *tabular.Row, columns []*tabular.Column, s *appv1.ListSpec) *appv1.ListRow {
	values := appjson.Object{}
	for i, c := range s.Columns {
		if value := cellValue(r, columns[i], c.Type); value != nil {
			values = values.With(c.Name, value)
		}
	}
	row := &appv1.ListRow{Key: key, Json: string(values.Close())}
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
