package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/journal"
	"github.com/granary-dev/granary/persistence/segment"
)

// Apply carries out the plan and calls progress before each shard. Shards without a source start empty. After an
// interruption the node refuses to start until a new plan has been applied.
func (p *Plan) Apply(ctx context.Context, progress func(shard uint64)) error {
	own := p.survivors[0]
	if err := own.dir.Mark(datadir.Recovering); err != nil {
		return err
	}
	if err := own.store.SplitOff(uint64(len(p.Shards))); err != nil {
		return err
	}
	for _, s := range p.Shards { // first, because replaying a split creates the child only if it is absent
		progress(s.Shard)
		if err := p.fetchCheckpoint(ctx, s.Shard); err != nil {
			return fmt.Errorf("shard %d: %w", s.Shard, err)
		}
	}
	var shards []persistence.Rebuild
	for _, s := range p.Shards {
		progress(s.Shard)
		x, err := own.store.Rebuild(s.Shard)
		if err == nil {
			err = p.complete(ctx, x, s, shards)
		}
		if err != nil {
			return fmt.Errorf("shard %d: %w", s.Shard, err)
		}
		shards = append(shards, x)
	}
	if err := Finish(ctx, own.store, shards, NewStoreID()); err != nil {
		return err
	}
	for _, s := range p.survivors[1:] {
		if err := s.dir.Mark(datadir.Fenced); err != nil {
			return err
		}
	}
	err := own.dir.Mark(datadir.Recovered)
	if err != nil {
		return err
	}
	return own.dir.Unmark(datadir.Recovering)
}

// fetchCheckpoint replaces the local replica if another directory has a better one.
func (p *Plan) fetchCheckpoint(ctx context.Context, shard uint64) error {
	own, r := p.survivors[0], p.replicas[shard]
	if r != nil && r.survivor == own {
		return nil
	}
	if r == nil || r.checkpoint.Index == 0 {
		return own.store.Clear(shard)
	}
	image, err := r.store.Image(shard)
	if err != nil {
		return err
	}
	defer image.Close()
	in, err := own.store.NewIncoming(shard)
	if err != nil {
		return err
	}
	in.Rest = ctx.Err
	if err = image.Write(in.Write); err == nil {
		err = own.store.Clear(shard)
	}
	if err != nil {
		return errors.Join(err, in.Abort())
	}
	return in.Install(0, 0)
}

// complete extends a shard's journal until it agrees with the other shards. earlier are those with lower ids.
func (p *Plan) complete(ctx context.Context, x persistence.Rebuild, plan ShardPlan, earlier []persistence.Rebuild,
) error {
	if err := p.replayTail(ctx, x, plan.Shard); err != nil {
		return err
	}
	for _, s := range p.splits {
		var err error
		switch {
		case s.Shard == plan.Shard && x.Place().Index == 0:
			err = x.Split(earlier[s.parent-1], s.Division, s.index)
		case s.parent == plan.Shard && x.Splits.Gave() < s.Shard:
			err = x.Split(x, s.Division, s.index)
		}
		if err != nil {
			return err
		}
	}
	// A target drops sends at or below its inbox mark, so lost indexes must not be reused. That includes the indexes
	// of a shard whose split was lost: any shard may create that id again.
	used := p.received(func(from uint64) bool { return from == plan.Shard || from > uint64(len(p.Shards)) })
	if err := x.PadTo(used); err != nil {
		return err
	}
	if plan.Source == "" || x.Place().Index > plan.LastIndex {
		if err := x.MarkLost(plan.LastIndex + 1); err != nil {
			return err
		}
	}
	for _, seg := range x.Archive.Manifest().Segments {
		if own, from := p.survivors[0].segments, p.holder(ctx, seg); from != nil && from != own {
			if err := segment.Copy(ctx, own, from, segment.Info(seg)); err != nil {
				return err
			}
		}
	}
	return x.Checkpoint(x.Outbox.Delivered(), 0)
}

func (p *Plan) replayTail(ctx context.Context, x persistence.Rebuild, shard uint64) error {
	r := p.replicas[shard]
	if r == nil {
		return nil
	}
	chain := journal.Chain{Data: x.LastData(), LineageOf: x.Splits.LineageOf}
	for e, err := range r.store.LogEntries(shard, r.checkpoint.Index) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		reader, err := chain.Next(e)
		if err != nil || p.superseded(shard, e, reader != nil) {
			return err
		}
		if reader != nil && p.addsMissingSegment(ctx, reader) {
			if e, err = Trim(reader, 1, entry.Manifest); err != nil {
				return err
			}
		}
		if err := x.Append(e); err != nil {
			return err
		}
	}
	return nil
}

// superseded reports whether an entry contradicts a known split, which proves that it never committed.
func (p *Plan) superseded(shard uint64, e *raftpb.Entry, effective bool) bool {
	_, splits := entry.SplitIn(e.GetData())
	expected := slices.ContainsFunc(p.splits, func(s split) bool { return s.parent == shard && s.index == e.GetIndex() })
	return expected != (splits && effective)
}

// addsMissingSegment finds a manifest change that is better left out, because the history is still here without it.
func (p *Plan) addsMissingSegment(ctx context.Context, r *entry.Reader) bool {
	for rec, err := range journal.Records(r) {
		if err != nil || rec.Type != entry.Manifest {
			break
		}
		change, _ := entry.ReadManifestChange(rec.Payload) // applying it reports the error
		if slices.ContainsFunc(change.Add, func(seg entry.Segment) bool { return p.lacks(ctx, seg) }) {
			return true
		}
	}
	return false
}
