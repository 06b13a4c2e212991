package node

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/persistence/entry"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// copies are the nodes that have their copy of the shard that is being split, as they tell its leader.
type copies struct {
	making atomic.Uint64 // the shard for which this node makes one; 0: none

	mu    sync.Mutex
	shard uint64           // that is to be new
	at    map[uint64]int64 // when a node said it last, in Unix microseconds
}

func (c *copies) note(node, shard uint64, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shard != shard {
		c.shard, c.at = shard, map[uint64]int64{}
	}
	c.at[node] = now
}

func (c *copies) has(node, shard uint64, now int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.at[node]
	return ok && c.shard == shard && now-at <= readyAge.Microseconds()
}

// split does what this node has to do for the shard that is being split, if there is one.
func (s *steward) split(ctx context.Context, t *placement.Table) {
	wish := t.Parting()
	if wish == nil {
		return
	}
	n := s.node
	r := n.runner(wish.ID)
	d := entry.Division{Shard: wish.Gives, First: wish.FirstHash, Middle: wish.GivesFrom, Last: t.LastHash(wish)}
	_, half, over := n.Table().Parent(d.Shard)
	if replica, failed := r.holds(); !over && replica != 0 && !failed && s.copies.making.CompareAndSwap(0, d.Shard) {
		n.spawn(func() {
			defer s.copies.making.Store(0)
			n.prepare(r, d)
		})
	}
	if over { // whoever knows it tells: who leads by now may have the shard by an image from behind the split
		s.endSplit(ctx, d.Shard, half.Index)
		return
	}
	for _, g := range s.groups.Load().led {
		if g.shard != wish.ID {
			continue
		}
		if now, _ := placement.Parts(wish, g.group, func(replica uint64) bool { return s.copies.has(placement.NodeOf(replica), d.Shard, n.now()) }); now {
			r.post(&propose{d})
		}
	}
}

// endSplit tells the meta group that a shard is split. It is told again until the table says so, by all nodes that made the new one.
func (s *steward) endSplit(ctx context.Context, shard, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, reportEvery)
	defer cancel()
	cmd := &metav1.Command{Id: commandID(), What: &metav1.Command_EndSplit{EndSplit: &metav1.EndSplit{Shard: shard, Index: index}}}
	r, err := s.proposeOnce(ctx, cmd)
	if err == nil {
		err = placement.Refusal(cmd, r)
	}
	if err != nil {
		s.node.opts.Logger.Debug("split not yet recorded by the meta group", "new", shard, "error", err)
		return
	}
	s.node.opts.Logger.Info("shard split committed", "new", shard, "index", index)
}

// prepare makes this node's copy of a shard that is being split, feeds it until the split takes it, and tells the shard's leader again and
// again that it is there.
func (n *Node) prepare(r *runner, d entry.Division) {
	p := &parting{Division: d}
	begun, told := time.Now(), false
	for ctx := n.context(); ctx.Err() == nil; {
		lacks, err := n.copyShard(ctx, r, p)
		_, half, over := n.Table().Parent(d.Shard)
		replica, failed := r.holds()
		s, _ := r.stands()
		switch {
		case replica == 0, failed, over && s.applied >= half.Index: // or it was taken, or an image passed the split by
			n.giveUp(r, p)
			return
		case over: // this node comes to it soon
			return
		}
		switch {
		case err != nil && ctx.Err() == nil:
			n.opts.Logger.Warn("cannot copy shard for a pending split yet", "shard", r.id, "error", err)
			pause(ctx, time.Second)
		case err == nil && p.past(): // until this node hears of the split
			pause(ctx, tickEvery)
		case err == nil && lacks <= nearlyAll:
			if !told {
				told = true
				n.opts.Logger.Info("copied shard for a pending split", "shard", r.id, "new", d.Shard, "took",
					time.Since(begun))
			}
			n.tellCopied(r.id, d.Shard)
			pause(ctx, tickEvery)
		}
	}
}

// giveUp deletes a copy of a replica that is out of service or gone. A split that comes all the same waits for that, and makes another.
func (n *Node) giveUp(r *runner, p *parting) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken {
		return
	}
	p.taken = true
	if err := n.store.Unmake(p.Shard); err != nil {
		n.opts.Logger.Warn("cannot delete an unused shard copy", "shard", r.id, "error", err)
	}
}

// tellCopied tells the leader of a shard that this node has its copy.
func (n *Node) tellCopied(shard, made uint64) {
	switch leader, ok := n.leader(shard); {
	case !ok:
	case leader == n.id:
		n.cluster.copies.note(n.id, made, n.now())
	default:
		_ = n.cluster.links.Input(leader, shard, inputCopied, binary.BigEndian.AppendUint64(nil, made)) // lost: it is told again
	}
}

// comes tells whether this node's replica of a shard will be made by a split that it has not come to yet. Then none is opened empty: it
// could not elect anybody, and the copy could not take its place. Nor is one opened on a copy that is not needed any more.
func (n *Node) comes(shard uint64) bool {
	if shard <= uint64(n.Table().Beginning()) { //nolint:gosec // some shards
		return false
	}
	from, half, known := n.Table().Parent(shard)
	if t := n.cluster.table.Load(); t == nil || t.Shard(shard) == nil || !known || n.cluster.copies.making.Load() == shard {
		return true // as far as this node knows
	}
	r := n.runner(from)
	r.mu.Lock()
	replica, failed, lasting := r.replica, r.err != nil, r.lasting
	r.mu.Unlock()
	if failed { // at the split, it may be: for want of room. When the node starts again, it comes to it again
		return replica != 0 && !lasting
	}
	s, _ := r.stands()
	return replica != 0 && s.applied < half.Index
}

// takenIn is how far the sends of a shard were taken in, as its leader reported.
func (r *reports) takenIn(shard uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.from[shard].raw.GetTakenIn()
}

// split lets the meta group wish that a shard is split, and waits until the new one has a leader.
func (c *cluster) split(ctx context.Context, shard uint64) (uint64, error) {
	view := c.view(c.table.Load())
	d, err := placement.Split(view, shard)
	if err != nil {
		return 0, unsplit(shard, err)
	}
	cmd := d.Command(commandID())
	asked, cancel := context.WithTimeout(ctx, drainPatience)
	defer cancel()
	r, err := c.propose(asked, cmd)
	if err != nil {
		return 0, &answer.Refusal{Code: codes.Unavailable, Reason: answer.MetaNoAnswer,
			Message: "cannot record the split: " + err.Error(), RetryAfter: time.Second}
	}
	if err := placement.Refusal(cmd, r); err != nil {
		return 0, &answer.Refusal{Code: codes.Aborted, Reason: answer.CannotSplit, Message: err.Error(), RetryAfter: time.Second}
	}
	c.node.opts.Logger.Info("split requested", "shard", shard, "new", r.GetValue())
	for made := r.GetValue(); ; pause(ctx, 5*time.Millisecond) {
		if t := c.table.Load(); t.Shard(made) != nil {
			if _, _, led := c.leading(made); led {
				return made, nil
			}
		}
		switch {
		case c.node.stopped():
			return 0, answer.Stopping()
		case ctx.Err() != nil:
			return 0, &answer.Refusal{Code: codes.DeadlineExceeded, Reason: answer.CannotSplit,
				Message: "the nodes are still copying the shard and the split continues in the background: " +
					"check granary shard ls"}
		}
	}
}

// unsplit is what the refusal of a split says to a client.
func unsplit(shard uint64, err error) error {
	err = unmovable(shard, err)
	var r *answer.Refusal
	if errors.As(err, &r) && r.Reason != answer.UnknownShard {
		r.Reason = answer.CannotSplit
	}
	return err
}
