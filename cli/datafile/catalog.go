package datafile

import (
	"context"
	"errors"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
)

// CatalogFlagNames are the flags of a data file that also apply to its catalogue.
var CatalogFlagNames = []string{"--encoding", "--decimal", "--date-order", "--timezone", "--null"}

// TakeCatalog returns the flags of a catalogue, and moves each --map catalog:FIELD=COLUMN there.
func (in *Flags) TakeCatalog() *Flags {
	o := tabular.Options{Map: TakeScoped(in.Map, "catalog"), Encoding: in.Encoding, Decimal: in.Decimal,
		DateOrder: in.DateOrder, Location: in.Location, Null: in.Null}
	return &Flags{Options: dataset.Options{Options: o}}
}

// TakeScoped removes the entries SCOPE:FIELD from a map, and returns them by field.
func TakeScoped(from map[string]string, scope string) map[string]string {
	taken := map[string]string{}
	for key, value := range from {
		if field, ok := strings.CutPrefix(key, scope+":"); ok {
			taken[field] = value
			delete(from, key)
		}
	}
	return taken
}

// ReadCatalog reads and validates a catalogue, with the result of [Flags.TakeCatalog].
func ReadCatalog(ctx context.Context, a *cli.App, path string, in *Flags, read dataset.Reader[dataset.AppEvent],
) (*dataset.Set[dataset.AppEvent], error) {
	set, err := readFile(ctx, a, path, in, read)
	if f, ok := errors.AsType[*cli.Failure](err); ok && len(f.Fields) > 0 {
		f.Next = "fix the catalogue and run again" // --rejects is for the other file
	}
	return set, err
}
