package offline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/datadir"
)

// Plan says what a recovery keeps and what it may lose. It holds the locks of the data directories until Close.
type Plan struct {
	Cluster string `json:"cluster"`
	// Fenced names the other members.
	Fenced []string    `json:"fenced"`
	Shards []ShardPlan `json:"shards"`
	// MissingSegments belong to the local archive and are in none of the directories.
	MissingSegments []string `json:"missingSegments"`
	// SharedArchive is set if the recovered node needs the old cluster's shared archive.
	SharedArchive bool `json:"sharedArchive"`

	survivors []*survivor         // the first is recovered
	replicas  map[uint64]*replica // the best of each shard
	splits    []split             // oldest first
}

// ShardPlan is what survives of one shard.
type ShardPlan struct {
	Shard uint64 `json:"shard"`
	// Source is the directory with the best replica. It is empty if there is none, and the shard's grains are lost.
	Source     string    `json:"source"`
	LastIndex  uint64    `json:"lastIndex"`
	LastRecord time.Time `json:"lastRecord,omitzero"`
	// LostEntries is a lower bound: other shards know of a send or a split that far beyond LastIndex.
	LostEntries uint64 `json:"lostEntries"`
	Quarantined bool   `json:"quarantined"`
}

type split struct {
	entry.Division
	parent, index uint64
}

// Inspect plans the recovery of dir, with replicas from other members' directories where those are better.
// It changes no replica.
func Inspect(ctx context.Context, dir string, others ...string) (*Plan, error) {
	p := &Plan{Fenced: []string{}, MissingSegments: []string{}, replicas: map[uint64]*replica{}}
	for _, path := range append([]string{dir}, others...) {
		if err := p.add(ctx, path); err != nil {
			return nil, errors.Join(err, p.Close())
		}
	}
	if err := p.findSplits(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	p.describe(ctx)
	return p, nil
}

// Close releases the directories.
func (p *Plan) Close() (err error) {
	for _, s := range p.survivors {
		err = errors.Join(err, s.store.Close())
	}
	p.survivors = nil
	return err
}

func (p *Plan) add(ctx context.Context, path string) error {
	s, err := openSurvivor(path)
	if err != nil {
		return err
	}
	p.survivors = append(p.survivors, s)
	switch first := p.survivors[0]; {
	case s.cluster() == 0:
		return fmt.Errorf("%s is not a member of a cluster, so it starts without a quorum", path)
	case s.cluster() != first.cluster():
		return fmt.Errorf("%s and %s belong to different clusters", first.dir.Path, path)
	case s == first && s.dir.Marked(datadir.Fenced):
		return fmt.Errorf("the cluster of %s was already recovered: if the new cluster is lost too, delete %s",
			path, s.dir.Join(string(datadir.Fenced)))
	case s != first && s.dir.Marked(datadir.Recovering): // its padded logs would pass for the most recent
		return fmt.Errorf("%s is partly recovered: finish that recovery, or use a copy from before it", path)
	}
	id := s.store.Identity()
	for shard := uint64(1); shard <= uint64(id.Shards+id.SplitOff); shard++ {
		r, err := s.survey(ctx, shard)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if r.betterThan(p.replicas[shard]) {
			p.replicas[shard] = r
		}
	}
	return nil
}

// findSplits combines what the replicas and the meta group know, since any of them may lag.
func (p *Plan) findSplits() error {
	id := p.survivors[0].store.Identity()
	known, last := routing.Splits{}, uint64(id.Shards)
	for _, s := range p.survivors {
		t, err := s.table()
		if err != nil {
			return fmt.Errorf("%s: %w", s.dir.Path, err)
		}
		for sh := range t.Shards() {
			half := routing.Half{Shard: sh.ID, Middle: sh.FirstHash, Index: sh.SplitIndex}
			known[sh.ID], last = routing.Origin{From: sh.Parent, Half: half}, max(last, sh.ID)
		}
		for m := range t.Members() {
			if m.ID != id.NodeID && !slices.Contains(p.Fenced, m.Name) {
				p.Fenced = append(p.Fenced, m.Name)
			}
		}
	}
	for shard, r := range p.replicas {
		last = max(last, r.newestChild)
		for _, o := range r.splits {
			// A split in the parent's tail may never have committed, so any other source overrides it.
			if _, ok := known[o.Half.Shard]; !ok || o.Half.Shard == shard {
				known[o.Half.Shard], last = o, max(last, o.Half.Shard)
			}
		}
	}
	for table := routing.NewTable(id.Shards); uint64(table.Len()) < last; {
		o, ok := known[uint64(table.Len())+1]
		if !ok {
			return fmt.Errorf("no directory records the split that created shard %d: add another member's", table.Len()+1)
		}
		d := entry.Division{Shard: o.Half.Shard, Middle: o.Half.Middle}
		d.First, d.Last = table.Range(o.From)
		p.splits, table = append(p.splits, split{d, o.From, o.Half.Index}), table.Split(o.From, o.Half)
	}
	return nil
}

// origin returns the split that created a shard.
func (p *Plan) origin(shard uint64) (split, bool) {
	if i := slices.IndexFunc(p.splits, func(s split) bool { return s.Shard == shard }); i >= 0 {
		return p.splits[i], true
	}
	return split{}, false
}

// source returns the replica with a shard's grains: its own, or an ancestor's that has yet to apply the split.
func (p *Plan) source(shard uint64) (r *replica, last uint64) {
	if r := p.replicas[shard]; r != nil {
		return r, r.last
	}
	if s, ok := p.origin(shard); ok {
		if r, last := p.source(s.parent); r != nil && r.checkpoint.Index < s.index {
			return r, min(last, s.index)
		}
	}
	return nil, 0
}

// received returns the last index of the matching shards from which a send has arrived anywhere.
func (p *Plan) received(from func(shard uint64) bool) (index uint64) {
	for _, r := range p.replicas {
		for shard, mark := range r.inboxes {
			if from(shard) {
				index = max(index, mark.Index)
			}
		}
	}
	return index
}

// reached returns an index that a shard's journal is known to have had. A split itself can be written again.
func (p *Plan) reached(shard uint64) uint64 {
	index := p.received(func(from uint64) bool { return from == shard })
	for _, s := range p.splits {
		if s.parent == shard || s.Shard == shard {
			index = max(index, s.index-1)
		}
	}
	return index
}

func (p *Plan) describe(ctx context.Context) {
	id := p.survivors[0].store.Identity()
	p.Cluster = id.ClusterName
	for shard := uint64(1); shard <= uint64(id.Shards+len(p.splits)); shard++ {
		r, last := p.source(shard)
		s := ShardPlan{Shard: shard, LastIndex: last, LostEntries: max(p.reached(shard), last) - last}
		if r != nil {
			if s.Source, s.Quarantined = r.dir.Path, r.quarantined; r.time != 0 {
				s.LastRecord = time.UnixMicro(r.time).UTC()
			}
			for _, seg := range r.sealed {
				p.SharedArchive = p.SharedArchive || !layout.IsLocal(seg.Name)
				if p.lacks(ctx, seg) && !slices.Contains(p.MissingSegments, seg.Name) {
					p.MissingSegments = append(p.MissingSegments, seg.Name)
				}
			}
		}
		p.Shards = append(p.Shards, s)
	}
}

func (p *Plan) lacks(ctx context.Context, seg entry.Segment) bool {
	return layout.IsLocal(seg.Name) && p.holder(ctx, seg) == nil
}

// holder returns the first local archive that has a segment, or nil.
func (p *Plan) holder(ctx context.Context, seg entry.Segment) archive.Store {
	for _, s := range p.survivors {
		if o, err := s.segments.Stat(ctx, seg.Name); err == nil && o.Size == seg.Size {
			return s.segments
		}
	}
	return nil
}
