package export

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/internal/archive"
)

// check refuses an export after which readers of the whole store would get wrong rows. It reports on the kept days.
func (d *Days) check(ctx context.Context, files map[string]bool, schema *parquet.Schema) (report DaysReport, _ error) {
	plain, err := d.Store.List(ctx, "day=")
	if err != nil {
		return report, err
	}
	prefixed, err := d.Store.List(ctx, "partition_")
	if err != nil {
		return report, err
	}
	var last archive.Object
	for _, o := range slices.Concat(plain, prefixed) {
		directory, name, _ := strings.Cut(o.Name, "/")
		switch own := files[directory+"/"+dayFile]; {
		case own && name != dayFile && strings.HasSuffix(name, ".parquet"):
			return report, fmt.Errorf("%v has %s from another writer, which readers would add to that day's rows",
				d.Store, o.Name)
		case name != dayFile:
		case !strings.HasPrefix(directory, d.Key+"="):
			return report, fmt.Errorf("%v has %s, but this result needs the partition key %q, because no column may "+
				"have the key's name; rename the column, or use another directory", d.Store, o.Name, d.Key)
		case !own:
			report.Kept++
			last = o
		case !d.Replace:
			return report, fmt.Errorf("%v has %s: %w", d.Store, o.Name, fs.ErrExist)
		}
	}
	if report.Kept > 0 && len(files) > 0 {
		report.Unshared, err = d.compare(ctx, last, schema)
	}
	return report, err
}

// compare returns the columns that a file does not share with a schema. It refuses another type, because DuckDB would
// silently convert all values to that of the first file.
func (d *Days) compare(ctx context.Context, o archive.Object, schema *parquet.Schema) (unshared []string, _ error) {
	f, err := parquet.OpenFile(objectReader{ctx, d.Store, o.Name}, o.Size, parquet.SkipPageIndex(true))
	if err != nil {
		return nil, fmt.Errorf("cannot read %s in %v: %w", o.Name, d.Store, err)
	}
	for _, field := range schema.Fields() {
		kept, found := f.Schema().Lookup(field.Name())
		if !found {
			unshared = append(unshared, field.Name())
		} else if kept.Node.Type().String() != field.Type().String() {
			return nil, fmt.Errorf("column %q is %v, but %v in %s; set its --type, or export all days again",
				field.Name(), field.Type(), kept.Node.Type(), o.Name)
		}
	}
	for _, field := range f.Schema().Fields() {
		if _, found := schema.Lookup(field.Name()); !found {
			unshared = append(unshared, field.Name())
		}
	}
	return unshared, nil
}

type objectReader struct {
	ctx   context.Context
	store archive.Store
	name  string
}

func (r objectReader) ReadAt(p []byte, offset int64) (int, error) {
	body, err := r.store.Get(r.ctx, r.name, offset, int64(len(p)))
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.ReadFull(body, p)
}
