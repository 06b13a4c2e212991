package persistence

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/segment"
)

// Filter names what a reader of the journal wants. A read may skip entries without such records and replace other
// records with placeholders, but need not. With a Kind or a Stream, what deleted grains wrote to it is hidden. The zero
// filter reads the journal as it is stored.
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
	return max(m.Marks["kind/"+f.Kind], m.Marks["kind/"+f.Kind+"/"+f.Prefix]) // topics expire separately
}

func (f Filter) isZero() bool { return f == Filter{} }

func (f Filter) wants(b *segment.Block) bool {
	return b.MaxTime >= f.NotBefore && (f.Stream == "" || slices.Contains(b.Streams, f.Stream)) &&
		(f.Kind == "" || slices.Contains(b.Kinds, f.Kind))
}

func (f Filter) selection() segment.Selection {
	return segment.Selection{Kind: f.Kind, Stream: f.Stream, NoSnapshots: f.NoSnapshots}
}
