package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/node/backup/offline"
	"github.com/granary-dev/granary/persistence/journal"
	"github.com/granary-dev/granary/persistence/segment"
)

var (
	// errHistoryGone means that records which a replay needs were expired, erased or lost before the backup.
	errHistoryGone = errors.New("retention, a deletion or a quorum loss has removed history")
	// errStop ends a scan early.
	errStop = errors.New("stop")
)

// truncated returns the last index that only the segments have.
func (s *Shard) truncated() uint64 {
	if len(s.Log) > 0 {
		return s.Log[0].First - 1
	}
	return s.Checkpoint.Index
}

// scan calls fn with a shard's stored entries after an index. Entries without effect may be left out.
func (r *Repository) scan(ctx context.Context, s *Shard, after uint64, fn func(segment.Entry) error) error {
	truncated := s.truncated()
	for _, seg := range s.Segments {
		if after >= min(seg.Last, truncated) || seg.First > after+1 {
			continue
		}
		reader, err := segment.Open(ctx, r.Store, seg.stored(), nil)
		if err != nil {
			return err
		}
		for e, err := range reader.Entries(ctx, after+1) {
			if err == nil {
				err = fn(e)
			}
			if err != nil {
				return err
			}
			if after = e.Index; after == truncated {
				break
			}
		}
		r.advance(0, seg.Size)
	}
	if after < truncated {
		return fmt.Errorf("%w at index %d", errHistoryGone, after+1)
	}
	for _, c := range slices.Concat(s.Log, s.Tail) {
		if c.Last <= after {
			continue
		}
		pairs, err := r.readChunk(ctx, c)
		if err != nil {
			return err
		}
		for _, p := range pairs {
			e := segment.Entry{Index: p.LogIndex()}
			if e.Term, e.Type, e.Data, err = entry.Frame(s.ID, e.Index, p.Value); err == nil && e.Index > after {
				err = fn(e)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// chain reads a shard's journal after a data entry. The entries up to a split have the parent's lineage.
func (m *Manifest) chain(shard, data uint64) journal.Chain {
	return journal.Chain{Data: data, LineageOf: func(index uint64) uint64 {
		s := m.shard(shard)
		for s.Parent != 0 && index <= s.SplitIndex {
			s = m.shard(s.Parent)
		}
		return s.ID
	}}
}

// replay is the part of the journals between the checkpoints of base, which may be nil, and the end of target.
type replay struct {
	*Repository
	base, target *Manifest
	until        int64 // journal time of the last record to restore
}

// entries calls fn with the data entries of a shard, until it returns errStop.
func (p *replay) entries(ctx context.Context, shard uint64, fn func(*entry.Reader) error) error {
	return p.storedEntries(ctx, shard, func(r *entry.Reader, _ bool) error { return fn(r) })
}

// storedFunc receives a data entry, and whether retention or an erasure has rewritten it.
type storedFunc func(r *entry.Reader, rewritten bool) error

func (p *replay) storedEntries(ctx context.Context, shard uint64, fn storedFunc) error {
	target := p.target.shard(shard)
	from, sources := Place{target.SplitIndex, target.SplitIndex}, []*Manifest{p.target}
	if base := p.base.shard(shard); base != nil {
		from, sources = base.Checkpoint, []*Manifest{p.base, p.target}
	}
	for _, m := range sources {
		err := p.entriesAfter(ctx, m, shard, from, fn)
		if errors.Is(err, errStop) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
		from = m.shard(shard).End
	}
	return nil
}

// entriesAfter calls fn with a shard's data entries after a place.
func (r *Repository) entriesAfter(ctx context.Context, m *Manifest, shard uint64, from Place, fn storedFunc) error {
	s, chain := m.shard(shard), m.chain(shard, from.Data)
	err := r.scan(ctx, s, from.Index, func(e segment.Entry) error {
		typ := raftpb.EntryType(e.Type)
		r, err := chain.Open(e.Index, e.Term, typ, e.Data)
		switch {
		case offline.MarksLoss(typ, e.Data): // other shards may depend on the lost entries
			return fmt.Errorf("%w before index %d", errHistoryGone, e.Index)
		case r == nil:
			return err
		}
		return fn(r, e.Rewritten)
	})
	if err == nil && chain.Data != s.End.Data {
		err = fmt.Errorf("%w: the journal ends at entry %d instead of %d", entry.ErrCorrupt, chain.Data, s.End.Data)
	}
	return err
}

// continues reports whether the journals of a backup extend those of an earlier one. They do not if the cluster was
// rolled back in between.
func (r *Repository) continues(ctx context.Context, later, earlier *Manifest) (bool, error) {
	if earlier.initialShards() != later.initialShards() || len(earlier.Shards) > len(later.Shards) {
		return false, nil
	}
	for i, s := range earlier.Shards {
		want, err := r.lastEntry(ctx, earlier, s.ID, s.End)
		if err != nil {
			return false, err
		}
		got, err := r.lastEntry(ctx, later, s.ID, s.End)
		if errors.Is(err, errHistoryGone) && later.ClusterID == earlier.ClusterID {
			continue
		}
		if err != nil && !errors.Is(err, errHistoryGone) {
			return false, err
		}
		if got != want || later.Shards[i].End.Index < s.End.Index {
			return false, nil
		}
	}
	return true, nil
}

// entryID is what distinguishes entries of different timelines and survives a rewrite.
type entryID struct {
	index, term uint64
	time        int64
	records     int
}

// lastEntry identifies the last data entry between end.Data and end.Index.
func (r *Repository) lastEntry(ctx context.Context, m *Manifest, shard uint64, end Place) (id entryID, err error) {
	chain := m.chain(shard, 0)
	if end.Data != 0 {
		chain.Data = journal.AnyData
	}
	err = r.scan(ctx, m.shard(shard), max(end.Data, 1)-1, func(e segment.Entry) error {
		if e.Index > end.Index {
			return errStop
		}
		reader, err := chain.Open(e.Index, e.Term, raftpb.EntryType(e.Type), e.Data)
		if reader != nil {
			id = entryID{e.Index, e.Term, reader.Header.TimeBase, reader.Count}
		}
		return err
	})
	if errors.Is(err, errStop) {
		err = nil
	}
	return id, err
}
