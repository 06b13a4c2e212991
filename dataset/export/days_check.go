package export

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/sqlvalue"
	"github.com/granary-dev/granary/persistence/archive"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Loss is what a replaced file had, and its replacement lacks.
type Loss struct {
	Day string `json:"day"`
	// Rows is a lower bound.
	Rows int64 `json:"rows,omitempty"`
	// Columns have lost more values than those rows explain.
	Columns []string `json:"columns,omitempty"`
}

// LossError has the days in which an export would lose data. The export has written nothing.
type LossError []Loss

func (e LossError) Error() string {
	first := e[0]
	lost := fmt.Sprintf("%d of its rows", first.Rows)
	if first.Rows == 0 {
		lost = fmt.Sprintf("values of the columns %q", first.Columns)
	}
	return fmt.Sprintf("the export lacks data that %d of the existing days have, so nothing was written; %s would lose %s",
		len(e), first.Day, lost)
}

// daySummary describes the new rows of a day.
type daySummary struct {
	rows        int64
	first, last time.Time
	values      []int64 // those that are not NULL, by column
}

func (s *daySummary) add(row *sqlv1.Row, timeColumn int) {
	t, _ := sqlvalue.Timestamp(row.Values[timeColumn])
	if s.rows == 0 || t.Before(s.first) {
		s.first = t.Truncate(time.Microsecond)
	}
	if s.rows == 0 || t.After(s.last) {
		s.last = t
	}
	s.rows++
	for i, v := range row.Values {
		if v.GetKind() != nil {
			s.values[i]++
		}
	}
}

// listDays returns the objects in the directories of days.
func listDays(ctx context.Context, store archive.Store) ([]archive.Object, error) {
	plain, err := store.List(ctx, "day=")
	if err != nil {
		return nil, err
	}
	prefixed, err := store.List(ctx, "partition_")
	return slices.Concat(plain, prefixed), err
}

// CheckUnsynced refuses a store that [Sync] maintains, whose files may have the only copy of expired rows.
func CheckUnsynced(ctx context.Context, store archive.Store) error {
	found, err := store.List(ctx, manifestName)
	if len(found) > 0 {
		return fmt.Errorf("%v is a synced copy of a table; pass --sync, or use another directory", store)
	}
	return err
}

// check refuses an export after which readers of the whole store would get wrong rows. It returns the existing files.
func (d *Days) check(ctx context.Context, files map[string]*daySummary) (kept, replaced []archive.Object, _ error) {
	err := CheckUnsynced(ctx, d.Store)
	if err != nil {
		return nil, nil, err
	}
	objects, err := listDays(ctx, d.Store)
	if err != nil {
		return nil, nil, err
	}
	for _, o := range objects {
		directory, name, _ := strings.Cut(o.Name, "/")
		switch own := files[directory+"/"+dayFile] != nil; {
		case own && name != dayFile && strings.HasSuffix(name, ".parquet"):
			return nil, nil, fmt.Errorf("%v has %s from another writer, which readers would add to that day's rows",
				d.Store, o.Name)
		case name != dayFile:
		case !strings.HasPrefix(directory, d.Key+"="):
			return nil, nil, fmt.Errorf("%v has %s, but this result needs the partition key %q, because no column may "+
				"have the key's name; rename the column, or use another directory", d.Store, o.Name, d.Key)
		case !own:
			kept = append(kept, o)
		case !d.Replace:
			return nil, nil, fmt.Errorf("%v has %s: %w", d.Store, o.Name, fs.ErrExist)
		default:
			replaced = append(replaced, o)
		}
	}
	return kept, replaced, nil
}

// losses compares the files that an export replaces with their new rows. A corrupt file has nothing to lose.
func (d *Days) losses(ctx context.Context, replaced []archive.Object, files map[string]*daySummary, columns []*column,
) (losses []Loss, _ error) {
	for _, o := range replaced {
		loss, err := d.lossOf(ctx, o, files[o.Name], columns)
		if errors.Is(err, archive.ErrUnavailable) {
			return nil, err
		}
		if loss.Rows > 0 || len(loss.Columns) > 0 {
			losses = append(losses, loss)
		}
	}
	return losses, nil
}

func (d *Days) lossOf(ctx context.Context, o archive.Object, next *daySummary, columns []*column) (Loss, error) {
	f, err := openStored(ctx, d.Store, o)
	if err != nil {
		return Loss{}, err
	}
	var outside int64 // late events could hide these rows in a count
	err = f.each([]string{columns[d.Column].name}, func(row *sqlv1.Row) error {
		t, _ := sqlvalue.Timestamp(row.Values[0])
		if t.Before(next.first) || t.After(next.last) {
			outside++
		}
		return nil
	})
	loss := Loss{Day: dayOfFile(o.Name), Rows: max(outside, f.NumRows()-next.rows)}
	values := map[string]int64{}
	for i, c := range columns {
		values[c.name] = next.values[i]
	}
	for _, name := range f.columnNames() {
		if f.values(name)-values[name] > loss.Rows {
			loss.Columns = append(loss.Columns, name)
		}
	}
	return loss, err
}
