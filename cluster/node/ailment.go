package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/internal/clusterclock"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// A node ails while it can do its part as a follower but should lead nothing: its disk is down to the reserve, a file of its
// store is damaged, or its clock is not that of most nodes. It says so in its reports, hands what it leads to nodes of which it
// knows that they are well, and the planner gives it nothing to lead. Where nobody is known to be well, all stays as it is.

// wellAfter is how long nothing must be wrong with a node until it is well again, so that a disk on the edge does not make
// leaders come and go. Tests have less.
var wellAfter = 10 * time.Second

// nearly is how many entries a replica may lack, or have to apply yet, that can lead in a moment.
const nearly = 256

// ails is what is wrong with this node.
type ails struct {
	mu   sync.Mutex
	what string
	seen time.Time // when it was last so
}

// why this node should lead nothing; empty if it may.
func (a *ails) why() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.what
}

// look takes what is wrong at the moment, and tells what counts and whether that is news.
func (a *ails) look(now time.Time, what string) (counts string, news bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	was := a.what
	switch {
	case what != "":
		a.what, a.seen = what, now
	case now.Sub(a.seen) >= wellAfter:
		a.what = ""
	}
	return a.what, (a.what == "") != (was == "")
}

// checkAils looks at what could be wrong with this node.
func (n *Node) checkAils() {
	if n.cluster == nil {
		return
	}
	off := clockOff(n.cluster.links.Peers())
	n.cluster.clock.Store(int64(off))
	what := n.cluster.missingLogic()
	if err := routing.Takes(n.store); err != nil {
		what = err.Error()
	} else if off.Abs() > clusterclock.MaxOffset {
		what = clockText(off)
	}
	what, news := n.ails.look(time.Now(), what)
	switch {
	case news && what != "":
		n.opts.Logger.Warn("this node is degraded; transferring leadership to healthy nodes", "why", what)
	case news:
		n.opts.Logger.Info("this node is healthy again and eligible to lead")
	}
	if news {
		n.cluster.poke()
	}
}

// ailment is what a node said of itself.
type ailment struct {
	at   int64
	what string
}

// takeAilment keeps what a node says of itself.
func (r *reports) takeAilment(now int64, node uint64, what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ails == nil {
		r.ails = map[uint64]ailment{}
	}
	r.ails[node] = ailment{now, what}
}

// ailments are what all nodes say that have reported lately.
func (r *reports) ailments(now int64) (all []*peerv1.NodeReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for node, a := range r.ails {
		if now-a.at <= reportAge.Microseconds() {
			all = append(all, &peerv1.NodeReport{Node: node, Ails: a.what})
		}
	}
	return all
}

// ailment is why a node should lead nothing, as far as is known; empty if it may.
func (r *reports) ailment(now int64, node uint64) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.ails[node]; now-a.at <= reportAge.Microseconds() {
		return a.what
	}
	return ""
}

// knownToBeWell tells whether a node has said lately that nothing is wrong with it.
func (r *reports) knownToBeWell(now int64, node uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.ails[node]
	return ok && a.what == "" && now-a.at <= reportAge.Microseconds()
}

// flee hands a group that this node leads to one that is well, and tells whether that begins. The shard takes nothing more
// meanwhile, if the other one can soon lead it: who asks waits for that one.
func (s *steward) flee(g *led) bool {
	now := s.node.now()
	to := successor(&g.group, nil, func(replica uint64) bool {
		node := placement.NodeOf(replica)
		return s.reports.knownToBeWell(now, node) && !s.goes(node)
	})
	if g.shard != persistence.MetaShard {
		s.node.runner(g.shard).fleeing.Store(to != 0 && g.group.Progress[to].Match+nearly >= g.group.Last)
	}
	if to == 0 || g.group.Pending || time.Since(s.tried[g.shard]) < stepPatience {
		return false
	}
	s.tried[g.shard] = time.Now()
	shard := g.shard
	s.node.spawn(func() {
		if ctx := s.node.context(); s.node.isWell(ctx, shard, to) {
			s.node.handOver(ctx, shard, to)
		}
	})
	return true
}

// isWell asks the node of a replica whether it may lead. What reports say of it may be a second or two old, and two nodes that fall ill at
// once would hand everything to each other.
func (n *Node) isWell(ctx context.Context, shard, replica uint64) bool {
	node := placement.NodeOf(replica)
	addr, ok := n.cluster.peerAddress(node)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, reportEvery)
	defer cancel()
	own := uint64(0)
	if shard != persistence.MetaShard {
		stands, _ := n.runner(shard).stands()
		own = stands.applied
	}
	a, err := n.cluster.links.Ready(ctx, addr, &peerv1.ReadyRequest{Shard: shard, Applied: own})
	if err != nil {
		n.opts.Logger.Debug("cannot query whether a node is fit to lead", "node", node, "error", err)
		return false
	}
	n.cluster.reports.takeAilment(n.now(), node, a.GetAils())
	n.cluster.poke()
	return a.GetAils() == ""
}

// clockOff is how far the median of the clocks of all linked nodes, this one's included, is ahead of this node's, as far as is
// certain. Half of them against the other half accuse nobody.
func clockOff(peers []transport.Status) time.Duration {
	offsets := append(clockOffsets(peers), 0)
	slices.Sort(offsets)
	low, high := offsets[(len(offsets)-1)/2], offsets[len(offsets)/2]
	if low.Abs() < high.Abs() {
		return low
	}
	return high
}

// clockText is for people.
func clockText(off time.Duration) string {
	if off > 0 {
		return fmt.Sprintf("its clock is %v behind the majority of nodes", off.Round(10*time.Millisecond))
	}
	return fmt.Sprintf("its clock is %v ahead of the majority of nodes", -off.Round(10*time.Millisecond))
}
