package persistence

import (
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/segment"
	"github.com/granary-dev/granary/persistence/entry"
)

// Filter names what a reader of the journal wants. A read may skip entries without such records and replace other
// records with placeholders, but need not. With a Kind, the records of its deleted grains are hidden. The zero filter
// reads the journal as it is stored.
type Filter struct {
	Stream, Kind string
	// Prefix of the keys of Kind.
	Prefix string
	// NotBefore is a journal time in Unix microseconds.
	NotBefore int64
	// Retained reads what retention has left, instead of failing with an [ExpiredError]. It is not sent to other nodes.
	Retained bool
	// NoSnapshots means that the reader ignores snapshots. It is not sent to other nodes.
	NoSnapshots bool
}

// ExpiredError reports that retention has removed records that a reader wants.
type ExpiredError struct {
	// Through is the index after which reading can continue.
	Through uint64
}

// Error names the index.
func (e *ExpiredError) Error() string {
	return fmt.Sprintf("history up to index %d has expired", e.Through)
}

// Expired returns the last index at which retention removed something that the filter wants, or 0.
func (x *Index) Expired(f Filter) uint64 { return f.expiredIn(x.Manifest()) }

func (f Filter) expiredIn(m Manifest) uint64 {
	switch {
	case f.Retained:
		return 0
	case f.Stream != "":
		return m.Marks["stream/"+f.Stream]
	}
	return m.Marks["kind/"+f.Kind]
}

func (f Filter) isZero() bool { return f == Filter{} }

func (f Filter) wants(b *segment.Block) bool {
	return b.MaxTime >= f.NotBefore && (f.Stream == "" || slices.Contains(b.Streams, f.Stream)) &&
		(f.Kind == "" || slices.Contains(b.Kinds, f.Kind))
}

func (f Filter) selection() segment.Selection {
	return segment.Selection{Kind: f.Kind, Stream: f.Stream, NoSnapshots: f.NoSnapshots}
}

// hideDeleted replaces the records of a kind's deleted grains with placeholders, as their erasure will. Tombstones stay
// visible until then, so that subscribers learn of the deletion.
func hideDeleted(db pebble.Reader, shard uint64, kind string, entries []*entry.Reader) error {
	pending := false
	err := scan(db, erasureGrainKey(shard, AppendGrain(nil, "", kind, "")), func(_, _ []byte) error {
		pending = true
		return errStop
	})
	if !pending || err != nil {
		return err
	}
	deleted := map[string]uint64{}
	edit := func(index uint64, r *entry.Record) segment.Action {
		if r.Kind != kind || r.Type == entry.Tombstone || err != nil {
			return segment.Keep
		}
		through, known := deleted[string(r.Key)]
		if !known {
			through, err = erasedThrough(db, shard, AppendGrain(nil, "", kind, r.Key))
			deleted[string(r.Key)] = through
		}
		if index <= through {
			return segment.Drop
		}
		return segment.Keep
	}
	var builder entry.Builder
	for _, r := range entries {
		e := segment.Entry{Index: r.Header.Index, Data: r.Data()}
		if _, err := e.Rewrite(&builder, edit); err != nil {
			return err
		}
		if err := r.Reset(e.Data); err != nil {
			return err
		}
	}
	return err
}
