package persistence

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/persistence/segment"
)

// Filter names what a reader of the journal wants. A read may skip entries without such records and replace other
// records with placeholders, but need not. With a Kind or a Stream, what deleted grains wrote to it is hidden. The zero
// filter reads the journal as it is stored, and any other applies the pending redactions.
type Filter struct {
	Stream, Kind string
	// Prefix of the keys of Kind, or of the grains that publish to Stream.
	Prefix string
	// NotBefore is a journal time in Unix microseconds.
	NotBefore int64
	// Retained reads what retention has left, instead of failing with an [ExpiredError]. It is not sent to other nodes.
	Retained bool
	// NoSnapshots means that the reader ignores snapshots. It is not sent to other nodes.
	NoSnapshots bool
	// Spans may be nil. It is not sent to other nodes.
	Spans SpanFilter
	// Tombstones makes a reader of a Stream get every tombstone that is not erased yet. A reader of a Kind always gets
	// those of its grains.
	Tombstones bool
}

// SpanFilter selects numbered records by the summaries of sealed blocks. Its dynamic type must be comparable.
type SpanFilter interface {
	// Wants reports whether a span may have wanted records. They were journaled from minTime to maxTime.
	Wants(s segment.Span, minTime, maxTime int64) bool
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
func (x *Archive) Expired(f Filter) uint64 { return f.expiredIn(x.Manifest()) }

func (f Filter) expiredIn(m Manifest) uint64 {
	group := f.Prefix[:strings.IndexByte(f.Prefix, '/')+1] // topics and apps expire separately
	switch {
	case f.Retained:
		return 0
	case f.Stream != "":
		return max(m.Marks["stream/"+f.Stream], m.Marks["stream/"+f.Stream+"/"+group])
	}
	return max(m.Marks["kind/"+f.Kind], m.Marks["kind/"+f.Kind+"/"+group])
}

func (f Filter) isZero() bool { return f == Filter{} }

func (f Filter) wants(b *segment.Block) bool {
	return b.MaxTime >= f.NotBefore && (f.Stream == "" || slices.Contains(b.Streams, f.Stream)) &&
		(f.Kind == "" || slices.Contains(b.Kinds, f.Kind))
}

// wantedBlocks reports for each block of a segment whether it may have wanted records.
func wantedBlocks(ctx context.Context, r *segment.Reader, f Filter) (wanted []bool, err error) {
	var spans [][]segment.Span
	if f.Spans != nil {
		spans, err = r.Spans(ctx)
		if err != nil {
			return nil, err
		}
	}
	wanted = make([]bool, len(r.Blocks()))
	for n := range wanted {
		b := &r.Blocks()[n]
		wantsSpan := func(s segment.Span) bool { return f.Spans.Wants(s, b.MinTime, b.MaxTime) }
		wanted[n] = f.wants(b) && (spans == nil || slices.ContainsFunc(spans[n], wantsSpan))
	}
	if f.Kind == "" || f.Prefix == "" || !slices.Contains(wanted, true) {
		return wanted, nil
	}
	hasKeys, err := r.HasPrefix(ctx, string(AppendGrain(nil, "", f.Kind, f.Prefix)))
	if !hasKeys {
		clear(wanted)
	}
	return wanted, err
}

// wantedIn reports whether a block has wanted tombstones that its list of streams does not show.
func (p pendingErasures) wantedIn(b *segment.Block, f Filter) (bool, error) {
	if !f.Tombstones || f.Stream == "" || b.MaxTime < f.NotBefore {
		return false, nil
	}
	return p.between(b.First, b.Last)
}

func (f Filter) selection() segment.Selection {
	return segment.Selection{Kind: f.Kind, Stream: f.Stream, NoSnapshots: f.NoSnapshots}
}
