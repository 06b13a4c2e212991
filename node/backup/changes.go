package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/journal"
	"github.com/granary-dev/granary/persistence/segment"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// fate is what became of a restored grain by the time of a later backup.
type fate int

const (
	alive   fate = iota
	deleted      // the backup still has its records
	erased
)

var (
	removeAppType     = string(proto.MessageName(&pb.Remove{}))
	messagingRemovals = map[string]bool{
		string(proto.MessageName(&messagingv1.DeleteTopicRequest{})):        true,
		string(proto.MessageName(&messagingv1.DeleteSubscriptionRequest{})): true,
		string(proto.MessageName(&viewv1.Delete{})):                         true,
	}
)

// send identifies an effect in a shard's journal.
type send struct {
	shard uint64
	persistence.Mark
}

// changes is what the journals of a later backup show after the cut.
type changes struct {
	// fates has the restored grains that were created again or have a pending erasure.
	fates map[grains.Ref]fate
	// removedApps has the journal time of each restored app's first removal.
	removedApps      map[string]int64
	removedMessaging bool
	// lastHole is the journal time of the last entry that lacks records.
	lastHole int64
	// inFlight are the sends before the cut whose deliveries follow it.
	inFlight map[send]bool
	// gap is set if a part of the journals is lost.
	gap error
}

func (w *restoration) readChanges(ctx context.Context, later *restoration) (*changes, error) {
	c := &changes{fates: map[grains.Ref]fate{}, removedApps: map[string]int64{},
		inFlight: map[send]bool{}}
	pending := map[grains.Ref]bool{}
	for _, x := range later.shards {
		erasures, err := x.Erasures.List(math.MaxInt)
		if err != nil {
			return nil, err
		}
		for _, e := range erasures {
			pending[grains.Ref{Kind: e.Kind, Key: e.Key}] = true
		}
	}
	w.begin("finding erased grains", len(later.shards))
	for _, s := range later.target.Shards {
		err := w.recordsFrom(ctx, later.target, s, w.cutOf(s), func(_ uint64, rec *entry.Record, rewritten bool) error {
			if rewritten {
				c.lastHole = max(c.lastHole, rec.Time)
			}
			return c.add(w, rec, pending)
		})
		if errors.Is(err, errHistoryGone) {
			c.gap = fmt.Errorf("shard %d: %w", s.ID, err)
		} else if err != nil {
			return nil, fmt.Errorf("shard %d: %w", s.ID, err)
		}
		w.advance(1, 0)
	}
	return c, nil
}

// cutOf returns the position of a later shard's first record that is not restored.
func (w *restoration) cutOf(s *Shard) entry.Position {
	if s.ID <= uint64(len(w.ends)) {
		return w.ends[s.ID-1]
	}
	return entry.Position{Index: s.SplitIndex + 1}
}

// recordsFrom calls fn with the records of a later backup's shard from a position on.
func (w *restoration) recordsFrom(ctx context.Context, m *Manifest, s *Shard, from entry.Position,
	fn func(index uint64, rec *entry.Record, rewritten bool) error,
) error {
	chain := m.chain(s.ID, journal.AnyData)
	return w.scan(ctx, s, from.Index-1, func(e segment.Entry) error {
		r, err := chain.Open(e.Index, e.Term, raftpb.EntryType(e.Type), e.Data)
		if r == nil {
			return err
		}
		for rec, err := range journal.Records(r) {
			if err == nil && (e.Index > from.Index || rec.Ordinal >= from.Ordinal) {
				err = fn(e.Index, rec, e.Rewritten)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// retained is recordsFrom without the history that is gone. fn may end it with errStop.
func (w *restoration) retained(ctx context.Context, m *Manifest, s *Shard, from entry.Position,
	fn func(index uint64, rec *entry.Record, rewritten bool) error,
) error {
	for {
		err := w.recordsFrom(ctx, m, s, from, func(index uint64, rec *entry.Record, rewritten bool) error {
			from = entry.Position{Index: index + 1}
			return fn(index, rec, rewritten)
		})
		next := slices.IndexFunc(s.Segments, func(seg Segment) bool { return seg.First > from.Index })
		switch {
		case err == nil || errors.Is(err, errStop):
			return nil
		case errors.Is(err, errHistoryGone) && next >= 0:
			from = entry.Position{Index: s.Segments[next].First}
		case errors.Is(err, errHistoryGone) && from.Index <= s.truncated():
			from = entry.Position{Index: s.truncated() + 1}
		default:
			return fmt.Errorf("shard %d: %w", s.ID, err)
		}
	}
}

func (c *changes) add(w *restoration, rec *entry.Record, pending map[grains.Ref]bool) error {
	if w.ends.has(rec.Cause) {
		mark := persistence.Mark{Index: rec.Cause.Index, Ordinal: rec.Cause.Ordinal, Effect: rec.Sender.Effect}
		c.inFlight[send{rec.Cause.Lineage, mark}] = true
	}
	if !rec.Type.Numbered() {
		return nil
	}
	g := grainOf(rec)
	removesApp := rec.Type == entry.Input && rec.Kind == app.RegistryKind && rec.Event == removeAppType
	if rec.Type == entry.Input {
		c.removedMessaging = c.removedMessaging || messagingRemovals[rec.Event]
	}
	if rec.Seq != 1 && !pending[g] && !removesApp {
		return nil
	}
	head, err := headOf(w.shardOf(g), g)
	if err != nil || head.Seq == 0 {
		return err
	}
	known, seen := c.fates[g]
	switch {
	case removesApp:
		if c.removedApps[g.Key] == 0 {
			c.removedApps[g.Key] = rec.Time
		}
	case known != alive:
	case !seen && rec.Seq != head.Seq+1, rec.Seq == 1:
		c.fates[g] = erased
	case rec.Type == entry.Tombstone:
		c.fates[g] = deleted
	default:
		c.fates[g] = alive
	}
	return nil
}

// fateOf returns what became of a restored grain.
func (l *laterState) fateOf(g grains.Ref) (fate, error) {
	if f := l.fates[g]; f != alive {
		return f, nil
	}
	head, err := headOf(l.shardOf(g), g)
	if err != nil || head.Seq > 0 {
		return alive, err
	}
	return erased, nil
}

// grainPage is how many grains are listed, or deleted by one entry, at a time.
const grainPage = 256

// eachGrain calls fn with pages of a shard's grains of the selected kinds. fn may delete them.
func eachGrain(ctx context.Context, x persistence.Rebuild, selects func(kind string) bool,
	fn func([]grains.Ref) error,
) error {
	for _, kind := range x.Logic.Kinds() {
		for after, more := "", selects(kind); more; {
			page, err := x.Heads.List("", kind, "", after, grainPage)
			if err != nil {
				return err
			}
			refs := make([]grains.Ref, len(page))
			for i, g := range page {
				refs[i], after = grains.Ref{Kind: kind, Key: g.Key}, g.Key
			}
			err = errors.Join(fn(refs), ctx.Err())
			if err != nil {
				return err
			}
			more = len(page) == grainPage
		}
	}
	return nil
}
