package columns

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Write returns the copy of a segment. Equal segments give equal copies.
func Write(ctx context.Context, r *segment.Reader) ([]byte, error) {
	w := &writer{index: scanv1.CopyIndex{Segment: r.Info().Checksum}}
	for n, block := range r.Blocks() {
		if !slices.Contains(block.Kinds, app.EntityKind) {
			continue
		}
		entries, err := r.ReadBlock(ctx, n, segment.Selection{Kind: app.EntityKind, NoSnapshots: true})
		for i := 0; err == nil && i < len(entries); i++ {
			err = w.addEntry(ctx, &entries[i])
		}
		if err != nil {
			return nil, err
		}
	}
	w.closeGroup(ctx, r.Info().Last)
	return w.finish()
}

type writer struct {
	index          scanv1.CopyIndex
	filters, cells []byte

	// These describe the open group.
	tables      []*tableBuilder
	rows, bytes int
	record      entry.Record
}

func (w *writer) addEntry(ctx context.Context, e *segment.Entry) error {
	if !e.HasRecords() {
		return nil
	}
	reader, err := entry.Open(e.Data)
	for more := err == nil; more && err == nil; {
		more, err = reader.NextOf(app.EntityKind, &w.record)
		if more && w.record.Type.Numbered() && wire.HoldsEvent(w.record.Event) {
			pace.Yield(ctx)
			err = w.addRecord(&reader.Header, &w.record)
		}
	}
	if err == nil && (w.rows >= groupRows || w.bytes >= groupBytes) {
		w.closeGroup(ctx, e.Index)
	}
	return err
}

func (w *writer) addRecord(h *entry.Header, r *entry.Record) error {
	span, rechecks := segment.SpanOf(r), r.Event == wire.RecheckMessage
	name, _, _ := bytes.Cut(r.Key, []byte("/"))
	eventType := wire.EventOf(r.Event, r.Payload).Type()
	i := slices.IndexFunc(w.tables, func(t *tableBuilder) bool {
		return t.info.Type == string(eventType) && t.info.App == string(name) && t.info.Marks == span.Mark &&
			t.info.Rechecks == rechecks
	})
	if i < 0 {
		i = len(w.tables)
		w.tables = append(w.tables, &tableBuilder{byID: map[uint64]*column{},
			info: &scanv1.CopyTable{App: string(name), Type: string(eventType), Marks: span.Mark, Rechecks: rechecks}})
	}
	w.rows++
	w.bytes += len(r.Payload) + len(wire.Judgment(r.Value()))
	return w.tables[i].add(h, r, span)
}

func (w *writer) closeGroup(ctx context.Context, last uint64) {
	if w.rows == 0 {
		return
	}
	group := &scanv1.CopyGroup{Last: last}
	for _, t := range w.tables {
		described := &scanv1.CopyColumns{Rows: uint32(t.rows), Irregular: t.irregular,
			Numbers: appendSection(&w.cells, segment.EncodeVectors(t.numbers[:]...))}
		for _, c := range t.columns {
			pace.Yield(ctx)
			c.pad(t.rows)
			stored := c.dictionary()
			c.info.Cells = appendSection(&w.cells, stored.encode())
			if source(c.info.Source) == memberSource && !t.irregular {
				c.info.Filter = appendSection(&w.filters, newFilter(stored))
			}
			described.Columns = append(described.Columns, c.info)
		}
		t.info.Columns, _ = described.MarshalVT() // it cannot fail
		group.Tables = append(group.Tables, t.info)
	}
	w.index.Groups = append(w.index.Groups, group)
	w.tables, w.rows, w.bytes = nil, 0, 0
}

func appendSection(area *[]byte, data []byte) *scanv1.CopySection {
	s := &scanv1.CopySection{Offset: int64(len(*area)), Size: uint32(len(data)), Checksum: xxhash.Sum64(data)}
	*area = append(*area, data...)
	return s
}

func (w *writer) finish() ([]byte, error) {
	w.index.FilterBytes = int64(len(w.filters))
	index, err := w.index.MarshalVT()
	header := binary.LittleEndian.AppendUint32([]byte(magic), format)
	header = binary.LittleEndian.AppendUint32(header, uint32(len(index)))
	header = binary.LittleEndian.AppendUint64(header, xxhash.Sum64(index))
	return slices.Concat(header, index, w.filters, w.cells), err
}
