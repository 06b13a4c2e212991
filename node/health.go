package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/replication/reserve"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/internal/retry"
)

// Ready returns why the node should receive no traffic, or nil. A node is ready while it reaches the leader of at
// least one shard: requiring every shard would take all nodes out of a load balancer when one shard fails. A
// starting member first loads the rules and lists of decisions.
func (n *Node) Ready() error {
	if n.engine.Stopping.Load() {
		return routing.ErrStopping
	}
	if n.draining() {
		return errors.New("this node is being drained: send calls to another node")
	}
	if missing := n.versions.Missing(); len(missing) > 0 {
		return errors.New(missing[0].String())
	}
	if !n.reachesAnyLeader() {
		return errors.New("no shard has a leader that this node can reach: see granary status")
	}
	if loading := n.loadingRules.Load(); loading != nil {
		return *loading
	}
	if n.cluster == nil {
		return nil
	}
	return cmp.Or(n.checkLinks(), n.cluster.control.CheckSpeed())
}

func (n *Node) draining() bool {
	table := n.dir.Placement()
	if table == nil {
		return false
	}
	self := table.Node(n.engine.Node)
	return self != nil && self.Draining()
}

// checkLinks spares the sound end of a bad link, so that one faulty node does not take the others out of service.
func (n *Node) checkLinks() error {
	view, self := n.cluster.net.LinkView(), n.engine.Node
	overBadLink := func(r *replica.Replica) bool {
		leader, known := n.engine.Leader(r.Shard)
		return !known || view.Links[self][leader] != 0 // a bad link may hide the leader
	}
	if view.Excluded[self] && slices.ContainsFunc(n.engine.All(), overBadLink) {
		return errors.New("this node cannot reach every leader reliably: " + n.cluster.net.LinkProblem(view, self))
	}
	return nil
}

func (n *Node) reachesAnyLeader() bool { return slices.ContainsFunc(n.engine.All(), n.reachesLeader) }

func (n *Node) reachesLeader(r *replica.Replica) bool {
	leader, known := n.engine.Leader(r.Shard)
	if known && leader == n.engine.Node {
		return r.Status().Leading && n.engine.Unavailable(r.Shard) == ""
	}
	return known && n.cluster.net.Linked(leader) && !n.cluster.net.LinkStalled(leader)
}

// checkProgress runs every second. Unlike checkHealth it never touches the disk, so it also reports one that hangs.
func (n *Node) checkProgress() {
	n.engine.CheckStalls()
	if c := n.cluster; c != nil {
		c.net.CompareClocks()
		c.control.CheckHealth()
	}
}

// checkHealth runs every second.
func (n *Node) checkHealth() {
	n.meter.Sample()
	n.checkSpace()
	n.engine.CheckDisks()
	n.checkCorruption()
	n.engine.PaceStorage()
	n.decisions.CheckDegraded(&n.engine.Problems)
	var roundTrip time.Duration
	if c := n.cluster; c != nil {
		n.checkShardCount()
		roundTrip = c.net.RoundTrip()
	}
	n.meter.SampleFlow(roundTrip)
}

// checkShardCount warns once of a setting that has no effect. A lower one is normal, because splits add shards.
func (n *Node) checkShardCount() {
	table := n.dir.Placement()
	if n.opts.DefaultShards || table == nil || table.Cluster.ID == 0 {
		return
	}
	n.shardsChecked.Do(func() {
		set, count := n.opts.Shards, n.engine.Table().Len()
		if set > count {
			n.opts.Logger.Warn("ignoring the shards setting, which applies only at bootstrap", "configured", set,
				"cluster", count, "next", fmt.Sprintf("run granary shard split --to %d", set))
		}
	})
}

func (n *Node) checkSpace() {
	was := n.store.Full()
	free, err := n.store.CheckSpace()
	switch full := n.store.Full(); {
	case err != nil:
		n.opts.Logger.Warn("cannot read free disk space", "dir", n.opts.DataDir, "error", err)
	case full && !was:
		n.opts.Logger.Error("free disk space is down to the reserve; refusing new events", "dir", n.opts.DataDir,
			"free_bytes", free, "next", reserve.Advice)
	case was && !full:
		n.opts.Logger.Info("free disk space is above the reserve again", "dir", n.opts.DataDir, "free_bytes", free)
	}
	p := problem.Problem{Condition: "disk_full", Remedy: reserve.Advice,
		Message: "the disk of " + n.opts.DataDir + " is down to its reserve"}
	if n.store.Exhausted() {
		p.Message, p.Remedy = p.Message+", with too little left even to acknowledge or delete", reserve.ExhaustedAdvice
	}
	if n.store.Low() && n.dir.Size() > 1 {
		p.Message += "; its replicas lag unless a quorum needs them, which lowers the fault tolerance"
	}
	if n.store.Full() {
		n.engine.Problems.Set(p)
	} else {
		n.engine.Problems.Clear(p.Condition, "")
	}
}

// reclaimSpace has its own goroutine, because it waits for compactions.
func (n *Node) reclaimSpace(ctx context.Context) {
	for failing := false; retry.Sleep(ctx, time.Second); {
		var err error
		if n.store.Full() {
			err = n.store.Reclaim(ctx)
		}
		if err != nil && !failing && ctx.Err() == nil {
			n.opts.Logger.Warn("cannot reclaim disk space; retrying", "error", err)
		}
		failing = err != nil
	}
}

func (n *Node) checkCorruption() {
	switch err := n.store.Damaged(); {
	case err == nil:
	case n.dir.Size() > 1:
		n.cluster.control.StartRepair(err)
	default:
		n.corruptionLogged.Do(func() {
			n.opts.Logger.Error("corrupt table in the store; refusing new events, still serving reads of intact data",
				"error", err, "next",
				"stop the node, run granary verify --data-dir "+n.opts.DataDir+", and restore the file from a backup")
		})
	}
}

// logMissingLogic logs one line for each kind or version that keeps shards from leading.
func (n *Node) logMissingLogic() {
	type missing struct {
		actors.Lack
		shards int
	}
	for _, l := range n.versions.Missing() {
		n.opts.Logger.Error("cannot lead any shard: " + l.String())
	}
	var all []missing
	for _, st := range n.engine.Statuses() {
		if st.Unfit == nil || st.Unfit.Lacks[0].Version == 0 {
			continue
		}
		for _, l := range st.Unfit.Lacks {
			if i := slices.IndexFunc(all, func(m missing) bool { return m.Kind == l.Kind && m.Version == l.Version }); i >= 0 {
				all[i].Grains += l.Grains
				all[i].shards++
			} else {
				all = append(all, missing{l, 1})
			}
		}
	}
	for _, m := range all {
		n.opts.Logger.Error("cannot lead shards: "+m.String(), "shards", m.shards, "of", len(n.engine.All()),
			"next", "start a binary that has this version")
	}
}
