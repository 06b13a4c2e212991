// Package search finds the records that contain some bytes, in the whole retained journals of all shards. The leaders
// search, as background work, and return pages.
//
// Invariant: a search returns every such record that a reader can still get. After a split, both halves return their
// copy of an earlier record.
package search

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/journal"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// pageBytes of records end a page.
	pageBytes = 1 << 20
	// chunkedBytes is the least size of an entry in which a needle may span two chunks of a snapshot.
	chunkedBytes = 256 << 10
)

var bytesRead atomic.Uint64

// BytesRead returns how many bytes of entries this process has searched.
func BytesRead() uint64 { return bytesRead.Load() }

var pageMethod = shardcall.NewJob("granary.scan.v1/Search",
	func(req *scanv1.SearchRequest) shardcall.Step[scanv1.SearchPage] {
		return (&page{req: req}).step
	})

// page builds one response on a shard's leader.
type page struct {
	req *scanv1.SearchRequest
	res *scanv1.SearchPage

	journal scan.JournalPage
	matcher *matcher
	// gaps is nil unless the request watches any bytes.
	gaps    *gapFinder
	found   []entry.Placed
	bytes   int
	builder entry.Builder
}

func (p *page) step(s *actors.Shard) (*scanv1.SearchPage, *actors.Background, error) {
	if p.res != nil {
		return p.res, nil, nil
	}
	extent, err := s.Extent()
	if err != nil {
		return nil, nil, err
	}
	shard := s.JournalEnd().Shard
	p.res = &scanv1.SearchPage{Applied: extent.Applied.Index, FirstHash: extent.FirstHash, LastHash: extent.LastHash}
	end := min(extent.Applied.Index, cmp.Or(p.req.End, extent.Applied.Index))
	p.journal = scan.JournalPage{Store: extent.Store, Shard: shard, End: end,
		At: persistence.Place{Lineage: shard, Index: p.req.Index, Data: p.req.Data}}
	return nil, &actors.Background{Run: p.read, Unpaced: p.req.Unpaced}, nil
}

func (p *page) read(ctx context.Context) (err error) {
	if p.req.RedactedAfter != 0 {
		p.res.Redacted, err = p.journal.Store.RedactedAfter(p.journal.Shard, p.req.RedactedAfter)
	}
	if err != nil || p.res.Redacted {
		return err
	}
	p.matcher = newMatcher(p.req.Needles)
	filter := persistence.Filter{Retained: true}
	if len(p.req.Watched) > 0 {
		p.gaps = &gapFinder{matcher: newMatcher(slices.Concat(p.req.Watched, p.req.Needles)), after: p.req.Index}
	} else if len(p.req.Grains) == 1 { // a segment then decompresses only that kind
		filter.Kind, _, _ = strings.Cut(p.req.Grains[0], "/")
	}
	err = p.journal.Read(ctx, filter, func() bool { return p.bytes >= pageBytes }, p.addEntry)
	p.res.Records, p.res.Index, p.res.Data = entry.AppendPlaced(nil, p.found), p.journal.At.Index, p.journal.At.Data
	if p.gaps != nil {
		p.res.Gaps = p.gaps.finish(p.journal.At)
	}
	bytesRead.Add(uint64(p.journal.Bytes))
	return err
}

func (p *page) addEntry(e *entry.Reader) error {
	if p.gaps != nil {
		hit, err := p.gaps.add(e)
		if !hit || err != nil {
			return err
		}
	}
	matches := p.matcher.matches(e.Data())
	if !matches && e.Size() < chunkedBytes {
		return nil
	}
	var whole []entry.Placed // one record, or the chunks of a snapshot so far
	for r, err := range journal.Records(e) {
		if err != nil {
			return err
		}
		if !matches && r.Snapshot.Chunks < 2 || !p.wants(r) {
			continue
		}
		kept := entry.Placed{Index: e.Header.Index, Record: *r}
		kept.Headers, kept.Effects = slices.Clone(r.Headers), slices.Clone(r.Effects)
		kept.Extensions = slices.Clone(r.Extensions)
		whole = append(whole, kept)
		if r.Snapshot.Chunk < r.Snapshot.Chunks {
			continue
		}
		if err := p.add(whole); err != nil {
			return err
		}
		whole = whole[:0]
	}
	return nil
}

// wants leaves out the records that only serve storage. A redaction is dropped when it is carried out.
func (p *page) wants(r *entry.Record) bool {
	selects := func(grains string) bool {
		kind, prefix, _ := strings.Cut(grains, "/")
		return r.Kind == kind && strings.HasPrefix(string(r.Key), prefix)
	}
	isStorage := r.Type == entry.Redaction || r.Type == entry.Erase || r.Type == entry.Tombstone
	return !isStorage && slices.ContainsFunc(p.req.Grains, selects)
}

func (p *page) add(whole []entry.Placed) error {
	first := &whole[0]
	data := p.builder.AppendExcerpt(nil, first.Index, first.Record)
	if len(whole) > 1 {
		data = append(data, Payload(whole)...)
	}
	if !p.matcher.matches(data) {
		return nil
	}
	grain := persistence.AppendGrain(nil, first.Tenant, first.Kind, first.Key)
	deleted, err := p.journal.Store.ErasedThrough(p.journal.Shard, grain)
	if first.Index > deleted {
		p.found, p.bytes = append(p.found, whole...), p.bytes+len(data)
	}
	return err
}

// Payload joins the chunks of a snapshot.
func Payload(chunks []entry.Placed) (state []byte) {
	for i := range chunks {
		state = append(state, chunks[i].Payload...)
	}
	return state
}
