package segment

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/internal/entry"
)

// Action is what [Rewrite] does with a record.
type Action int

// Actions.
const (
	Keep    Action = iota
	Drop           // leave a placeholder, so that later records keep their ordinals
	Replace        // store the record as edited
)

// Rewrite adds the entries of src to dst and returns the number of records that it dropped or replaced. edit sees every
// record except empty placeholders. It may set the record's fields, but must not modify the bytes they point to.
func Rewrite(ctx context.Context, dst *Writer, src *Reader, edit func(index uint64, r *entry.Record) Action,
) (changed int, err error) {
	var builder entry.Builder
	for e, err := range src.Entries(ctx, 0) {
		if err != nil {
			return 0, err
		}
		if e.HasRecords() {
			n, err := e.Rewrite(&builder, edit)
			if err != nil {
				return 0, fmt.Errorf("segment %s, index %d: %w", src.info.Name, e.Index, err)
			}
			changed += n
		}
		if err := dst.Add(e); err != nil {
			return 0, err
		}
	}
	return changed, nil
}

// Rewrite edits the records of one entry, using b as scratch space. The original data is not modified.
func (e *Entry) Rewrite(b *entry.Builder, edit func(uint64, *entry.Record) Action) (changed int, err error) {
	r, err := entry.Open(e.Data)
	if err != nil {
		return 0, err
	}
	b.Reset(r.Header.TimeBase)
	var record entry.Record
	for range r.Count {
		if _, err := r.Next(&record); err != nil {
			return 0, err
		}
		action := Keep
		if record.Type != entry.CompactionMark || record.Kind != "" {
			action = edit(e.Index, &record)
		}
		if action == Drop {
			record = entry.Record{Type: entry.CompactionMark, Time: r.Header.TimeBase}
		}
		if action != Keep {
			changed++
		}
		b.Append(&record)
	}
	if changed > 0 {
		if !e.Rewritten {
			e.Rewritten, e.OriginalCRC = true, [4]byte(e.Data[len(e.Data)-4:])
		}
		e.Data = b.Close(r.Header)
	}
	return changed, nil
}
