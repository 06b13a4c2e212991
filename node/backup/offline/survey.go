package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/journal"
	"github.com/granary-dev/granary/persistence/private"
)

// survivor is the data directory of a stopped member.
type survivor struct {
	dir      datadir.Dir
	store    *persistence.Store
	segments archive.Store
}

func openSurvivor(path string) (*survivor, error) {
	names, err := private.FS.List(path)
	if err != nil {
		return nil, err
	}
	if !datadir.Exists(names) {
		return nil, fmt.Errorf("%s holds no store", path)
	}
	store, err := persistence.Open(persistence.Options{Dir: path})
	return &survivor{datadir.Dir{FS: private.FS, Path: path}, store, layout.LocalDir(private.FS, path)}, err
}

// cluster returns the id of the cluster to recover, which an interrupted run may already have detached from.
func (s *survivor) cluster() uint64 {
	id := s.store.Identity()
	if id.ClusterID == 0 && s.dir.Marked(datadir.Recovering) {
		return id.Replaces
	}
	return id.ClusterID
}

// table returns the placement table of the last checkpoint, which may be empty.
func (s *survivor) table() (*placement.Table, error) {
	meta, err := s.store.OpenMeta()
	if err != nil || len(meta.State()) == 0 {
		return &placement.Table{}, err
	}
	state, err := placement.Decode(meta.State())
	if err != nil {
		return nil, err
	}
	return state.Table(), nil
}

// replica summarizes a survivor's copy of a shard. It includes entries not known to be committed, because the leader
// may have acknowledged them.
type replica struct {
	*survivor
	checkpoint  persistence.Place
	last, term  uint64
	time        int64
	quarantined bool
	newestChild uint64
	splits      []routing.Origin
	inboxes     map[uint64]persistence.Mark
	sealed      []entry.Segment
}

// survey returns nil if the survivor has no replica of the shard.
func (s *survivor) survey(ctx context.Context, shard uint64) (*replica, error) {
	x, err := s.store.Rebuild(shard)
	if err != nil || x.Lineage() != shard {
		return nil, err
	}
	r := &replica{survivor: s, checkpoint: x.Place(), time: x.LastTime(), newestChild: x.Splits.Gave(),
		inboxes: x.Inboxes(),
		sealed:  x.Archive.Manifest().Segments}
	r.last, r.term = x.Applied()
	r.quarantined = slices.ContainsFunc(slices.Concat(x.Conf().GetVoters(), x.Conf().GetLearners()), func(id uint64) bool {
		return errors.Is(s.store.Usable(shard, id), persistence.ErrReplicaOver)
	})
	if parent, index, ok := x.Splits.Parent(); ok {
		first, _ := x.Splits.Range()
		r.noteSplit(parent, shard, first, index)
	}
	chain := journal.Chain{Data: x.LastData(), LineageOf: x.Splits.LineageOf}
	for e, err := range s.store.LogEntries(shard, r.last) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		r.last, r.term = e.GetIndex(), e.GetTerm()
		for rec, err := range chain.Records(e) {
			if err != nil {
				return nil, err
			}
			if r.time = max(r.time, rec.Time); !rec.Cause.IsZero() {
				r.inboxes[rec.Cause.Lineage] = persistence.Mark{Index: rec.Cause.Index}
			}
			if d, ok := entry.SplitIn(e.GetData()); ok {
				r.noteSplit(shard, d.Shard, d.Middle, r.last)
			}
		}
	}
	if r.last == 0 {
		return nil, nil
	}
	return r, nil
}

func (r *replica) noteSplit(parent, child, middle, index uint64) {
	half := routing.Half{Shard: child, Middle: middle, Index: index}
	r.splits = append(r.splits, routing.Origin{From: parent, Half: half})
}

// betterThan compares logs as a Raft election does, but takes a quarantined replica only as a last resort.
func (r *replica) betterThan(o *replica) bool {
	switch {
	case r == nil || o == nil:
		return r != nil
	case r.quarantined != o.quarantined:
		return o.quarantined
	}
	return cmp.Or(cmp.Compare(r.term, o.term), cmp.Compare(r.last, o.last)) > 0
}
