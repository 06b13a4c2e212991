package export

import (
	"context"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/persistence/archive"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// unifyTypes gives each column one type in the new and the kept days, because DuckDB would silently convert all values
// to the type in the first file. It returns the columns that the last kept day does not share.
func unifyTypes(ctx context.Context, d *Days, kept []archive.Object, w *dayWriter) (unshared []string, _ error) {
	last, err := openStored(ctx, d.Store, kept[len(kept)-1])
	if err != nil {
		return nil, err
	}
	var differing []*column
	removed := last.columnNames()
	for _, c := range w.columns {
		if !slices.Contains(removed, c.name) {
			unshared = append(unshared, c.name)
		} else if !c.adopt(last.encodingOf(c.name)) {
			differing = append(differing, c)
		}
		removed = slices.DeleteFunc(removed, func(name string) bool { return name == c.name })
	}
	if len(differing) > 0 {
		err = widen(ctx, d, kept, differing, w)
	}
	return append(unshared, removed...), err
}

// widen rewrites the kept days with the types of some columns. It writes nothing unless all values stay the same. The
// last day comes last, so the next export completes an interrupted one.
func widen(ctx context.Context, d *Days, kept []archive.Object, wider []*column, w *dayWriter) error {
	var narrow []*storedFile
	for _, o := range kept {
		f, err := openStored(ctx, d.Store, o)
		if err != nil {
			return err
		}
		differs, err := checkWidening(d, f, wider)
		if err != nil {
			return err
		}
		if differs {
			narrow = append(narrow, f)
		}
	}
	for _, f := range narrow {
		var columns []*column
		for _, name := range f.columnNames() {
			c := &column{name: name, candidates: []*encoding{f.encodingOf(name)}}
			if i := slices.IndexFunc(wider, func(c *column) bool { return c.name == name }); i >= 0 {
				c = wider[i]
			}
			columns = append(columns, c)
		}
		rewriter := dayWriter{store: d.Store, temp: w.temp, name: f.name, open: newWriter(w.temp, columns)}
		err := f.each(f.columnNames(), rewriter.open.add)
		if err == nil {
			err = rewriter.finishDay(ctx)
		}
		if err != nil {
			return err
		}
		w.report.Widened++
	}
	return nil
}

// checkWidening reports whether a file has other types. It fails unless such a column is empty, or has integers that
// become reals.
func checkWidening(d *Days, f *storedFile, wider []*column) (differs bool, err error) {
	foreign := slices.ContainsFunc(f.columnNames(), func(name string) bool { return f.encodingOf(name) == nil })
	for _, c := range wider {
		leaf, found := f.Schema().Lookup(c.name)
		if !found || c.encoding().is(leaf.Node) {
			continue
		}
		differs = true
		conflict := fmt.Sprintf("column %q is %v, but %v in %s", c.name, c.encoding().node.Type(), leaf.Node.Type(), f.name)
		refusal := fmt.Errorf("%s; set its --type, or export all days again", conflict)
		if foreign || f.Schema().Name() != schemaName {
			return true, refusal
		}
		err = f.each([]string{c.name}, func(row *sqlv1.Row) error {
			_, exact := toReal(row.Values[0])
			if row.Values[0].GetKind() == nil || exact && c.encoding().logical == sqlv1.ColumnType_COLUMN_TYPE_REAL {
				return nil
			}
			return refusal
		})
		if err != nil {
			return true, err
		}
		if !d.Replace {
			return true, fmt.Errorf("%s; pass --force to convert the earlier days, which changes no value", conflict)
		}
	}
	return differs, nil
}
