package search

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// parallelism is how many shards are read at once.
const parallelism = 8

// ErrAgain from a visitor makes the search read its page again.
var ErrAgain = errors.New("the page must be read again")

// Search is a position in the journals of all shards, which starts at their beginning.
type Search struct {
	Caller shardcall.Caller
	// Grains are as in [scanv1.SearchRequest].
	Grains []string
	// Needles may change between two pages.
	Needles [][]byte
	// Note, if set, gets the gaps that the search finds. Skip, if set, has those of an earlier search, and Needles must
	// then not grow.
	Note, Skip *Gaps

	// shards has the last page of each, without its records, and ends the index that the current run must reach.
	shards map[uint64]*scanv1.SearchPage
	ends   map[uint64]uint64
	// skipped has the gaps that apply.
	skipped map[uint64]*shardGaps
}

// Page is some matching records of one shard, in journal order.
type Page struct {
	Shard uint64
	// Read is as in [actors.Redaction].
	Read uint64

	records             []entry.Placed
	firstHash, lastHash uint64
}

// Records yields each record on its own, and each snapshot with all its chunks.
func (p *Page) Records() iter.Seq[[]entry.Placed] {
	return func(yield func([]entry.Placed) bool) {
		for rest := p.records; len(rest) > 0; {
			n := max(1, int(rest[0].Snapshot.Chunks))
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Owns reports whether a record's grain is in the shard. Otherwise another shard has the same record.
func (p *Page) Owns(r *entry.Record) bool {
	hash := persistence.GrainHash(r.Tenant, r.Kind, r.Key)
	return p.firstHash <= hash && hash <= p.lastHash
}

// Run visits the pages up to the present end of each journal, or until no needle is left. The next run continues there.
func (s *Search) Run(ctx context.Context, visit func(*Page) error) error {
	if s.shards == nil {
		s.shards, s.skipped = map[uint64]*scanv1.SearchPage{}, s.Skip.of(s.Needles)
	}
	s.ends = map[uint64]uint64{}
	for len(s.Needles) > 0 {
		requests := s.requests(ctx)
		if len(requests) == 0 {
			return s.checkCovered()
		}
		pages, err := pageMethod.OnShards(ctx, s.Caller, requests)
		if err != nil {
			return err
		}
		pace.Resume(ctx) // the leaders have paid for the pages
		for _, shard := range slices.Sorted(maps.Keys(pages)) {
			if err := s.take(shard, pages[shard], visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// requests returns those for the shards that the run has not finished. A new shard has its parent's past, and is read
// from the beginning.
func (s *Search) requests(ctx context.Context) map[uint64]*scanv1.SearchRequest {
	requests, watched := map[uint64]*scanv1.SearchRequest{}, s.Note.needles()
	for i := range s.Caller.Table().Len() {
		shard := uint64(i + 1)
		at := s.shards[shard]
		if end, begun := s.ends[shard]; (!begun || at.GetIndex() < end) && len(requests) < parallelism {
			requests[shard] = &scanv1.SearchRequest{Needles: s.Needles, Grains: s.Grains, Index: at.GetIndex(),
				Data: at.GetData(), Unpaced: pace.Overdue(ctx), Watched: watched}
			s.skipped[shard].narrow(requests[shard])
		}
	}
	return requests
}

func (s *Search) take(shard uint64, res *scanv1.SearchPage, visit func(*Page) error) error {
	if res.Redacted {
		delete(s.skipped, shard)
		return nil
	}
	records, err := entry.ReadPlaced(res.Records)
	if err == nil {
		err = visit(&Page{shard, res.Applied, records, res.FirstHash, res.LastHash})
	}
	if errors.Is(err, ErrAgain) {
		return nil
	} else if err != nil {
		return err
	}
	if s.Note != nil {
		s.Note.add(shard, res)
	}
	res.Records, res.Gaps, s.shards[shard] = nil, nil, res
	if _, begun := s.ends[shard]; !begun {
		s.ends[shard] = res.Applied
	}
	return nil
}

// checkCovered fails if a split has made a shard that this node does not know yet.
func (s *Search) checkCovered() error {
	table := s.Caller.Table()
	for shard, at := range s.shards {
		if _, last := table.Range(shard); at.LastHash < last {
			return answer.Outcome(actors.Moved, "a shard was split during the search")
		}
	}
	return nil
}

// Done returns the part of the current run that is finished, from 0 to 1.
func (s *Search) Done() float64 {
	var done float64
	for shard, end := range s.ends {
		done += min(1, float64(s.shards[shard].GetIndex()+1)/float64(end+1))
	}
	return done / float64(s.Caller.Table().Len())
}
