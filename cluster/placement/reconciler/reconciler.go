// Package reconciler moves a node's groups and replicas toward the desired placement. It decides from local knowledge
// only, and repeats each step until it sees the result, so effects may be lost.
package reconciler

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/replication/split"
	"github.com/granary-dev/granary/cluster/routing"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// Interval is the longest time between two calls of [Reconciler.Step].
	Interval = 200 * time.Millisecond
	// RetryInterval is the time between two attempts to transfer a leadership.
	RetryInterval = 3 * time.Second
	// reportsArrive is how long a new leader waits for current reports before it acts on them.
	reportsArrive = 2 * directory.ReportInterval
	// maxEvacuations is how many transfers a degraded node starts in one step.
	maxEvacuations = 4
)

// Input is the state of the node, apart from its directory.
type Input struct {
	// Now is monotonic.
	Now      time.Time
	Replicas []replica.Status
	Routes   routing.Table
	// Degraded is why this node should not lead, or "".
	Degraded  string
	LeadsMeta bool
	// Rebalancing is set while the last [Effects.Rebalance] is in progress.
	Rebalancing bool
	// Stopping has the nodes that are shutting down, possibly including this one.
	Stopping map[uint64]bool
	// Segments, if set, delays changes of voters and the end of a drain.
	Segments Segments
}

// Effects are the result of a step.
type Effects struct {
	// Inputs go to local replicas.
	Inputs []replication.Event
	// Rebalance has planned transfers. The driver prepares the targets, and then starts together those that are
	// [StillDesired].
	Rebalance []leadership.Move
	// Evacuate has urgent transfers. The driver only confirms that each target is healthy.
	Evacuate []leadership.Move
	// EndSplit and Report go to the meta leader.
	EndSplit *metav1.Command
	Report   *peerv1.ReportRequest
	// Plan asks the driver to run the planner after reporting.
	Plan bool
	// Drained is set when the node holds nothing and should leave the cluster.
	Drained bool
}

func (fx *Effects) post(shard uint64, in any) {
	fx.Inputs = append(fx.Inputs, replication.Event{Shard: shard, Input: in})
}

// Reconciler belongs to one goroutine.
type Reconciler struct {
	node             uint64
	dir              *directory.Directory
	splits           *split.Coordinator
	terms            map[uint64]*term     // of groups led here, by shard
	failed, removed  map[replicaKey]int64 // when first seen so, by the directory's clock
	batch            batch
	reported         time.Time
	reportedDegraded string
	leadsMetaSince   time.Time
}

type term struct {
	number          uint64
	began, lastStep time.Time
}

// New returns a reconciler that waits for pause between two batches of planned transfers.
func New(node uint64, dir *directory.Directory, splits *split.Coordinator, pause time.Duration) *Reconciler {
	return &Reconciler{node: node, dir: dir, splits: splits, terms: map[uint64]*term{}, batch: batch{pause: pause}}
}

// Step returns what to do now. The directory must have a placement table.
func (r *Reconciler) Step(in Input) (fx Effects) {
	t := r.dir.Placement()
	self := t.Node(r.node)
	fx.Drained = self != nil && self.Drain == metav1.Drain_DRAIN_OVER && (in.Segments == nil || in.Segments.Released())
	next := r.splits.Next(r.dir.Now(), t, in.Routes, r.dir.Groups())
	fx.EndSplit = next.End
	if next.Prepare {
		fx.post(next.Parent, replica.PrepareSplit{Child: next.Division.Shard})
	}
	if next.Propose {
		fx.post(next.Parent, actors.Split(next.Division))
	}
	if !in.Stopping[r.node] {
		r.reconcileGroups(&in, &fx)
	}
	if !in.LeadsMeta || r.leadsMetaSince.IsZero() {
		r.leadsMetaSince = in.Now
	}
	if in.Now.Sub(r.reported) >= directory.ReportInterval || in.Degraded != r.reportedDegraded {
		r.reported, r.reportedDegraded = in.Now, in.Degraded
		r.reconcileReplicas(in.Replicas, &fx)
		fx.Report, fx.Plan = r.report(&in), in.Now.Sub(r.leadsMetaSince) >= reportsArrive
	} else if r.dir.FailingOver() {
		fx.Report = r.report(&in)
	}
	return fx
}

func (r *Reconciler) reconcileGroups(in *Input, fx *Effects) {
	for i, st := range in.Replicas {
		if st.Evacuating && in.Degraded == "" {
			fx.post(uint64(i+1), replica.Evacuate(false))
		}
	}
	var moves []leadership.Move
	for _, g := range r.dir.Groups().Led {
		if t := r.terms[g.Shard]; t == nil || t.number != g.Term {
			r.terms[g.Shard] = &term{number: g.Term, began: in.Now}
		}
		desired, t := r.dir.Desired(g.Shard), r.terms[g.Shard]
		if in.Degraded != "" && len(fx.Evacuate) < maxEvacuations && r.evacuate(in, &g, fx) || desired == nil {
			continue
		}
		switch step := nextStep(r.dir, desired, g.Group); {
		case step.Kind == placement.Change && !keepsSegments(in.Segments, &g, step.Change):
		case step.Kind == placement.Change && in.Now.Sub(t.lastStep) >= Interval:
			if change, err := proto.Marshal(step.Change); err == nil {
				t.lastStep = in.Now
				fx.post(g.Shard, actors.Reconfigure{Change: change, For: proto.CloneOf(g.Conf)})
			}
		case step.Kind == placement.Transfer && r.mayTransfer(in, &g, placement.NodeOf(step.To)):
			moves = append(moves, leadership.Move{Shard: g.Shard, To: step.To})
		}
	}
	if r.batch.due(in.Now, len(moves) > 0, in.Rebalancing) {
		fx.Rebalance = moves
		for _, m := range moves {
			r.terms[m.Shard].lastStep = in.Now
		}
	}
}

// nextStep follows the desired placement. Where that has nothing to do, the leader yields to a better rank.
func nextStep(dir *directory.Directory, desired *placement.Shard, g placement.Group) placement.Step {
	step := placement.Next(desired, g)
	if step.Kind == placement.Change || step.Kind == placement.Transfer {
		return step
	}
	if to := placement.Yield(dir.Placement(), desired, g, dir.Healthy); to != 0 {
		return placement.Step{Kind: placement.Transfer, To: to}
	}
	return step
}

func (r *Reconciler) mayTransfer(in *Input, g *multiraft.Group, to uint64) bool {
	t := r.terms[g.Shard]
	joint := len(g.Conf.GetVotersOutgoing()) > 0 // needs two quorums, so it should end soon
	return (joint || in.Now.Sub(t.lastStep) >= RetryInterval) && in.Now.Sub(t.began) >= reportsArrive &&
		!in.Stopping[to] && r.dir.Degraded(to) == "" && !r.dir.CatchingUp(to, leadership.MaxLag)
}

// evacuate reports whether it starts a transfer. Without a successor that is known to be healthy, nothing changes.
func (r *Reconciler) evacuate(in *Input, g *multiraft.Group, fx *Effects) bool {
	healthy := func(node uint64) bool { return r.dir.Healthy(node) && !in.Stopping[node] }
	to, t := leadership.Successor(&g.Group, r.dir.LeaderRank, nil, healthy), r.terms[g.Shard]
	if g.Shard != placement.MetaShard {
		fx.post(g.Shard, replica.Evacuate(to != 0 && g.Progress[to].Match+leadership.MaxLag >= g.Last))
	}
	if to == 0 || g.Pending || in.Now.Sub(t.lastStep) < RetryInterval {
		return false
	}
	t.lastStep = in.Now
	fx.Evacuate = append(fx.Evacuate, leadership.Move{Shard: g.Shard, To: to})
	return true
}

// StillDesired reports whether a planned transfer is still the next step of its group.
func StillDesired(dir *directory.Directory, m leadership.Move) bool {
	desired, g := dir.Desired(m.Shard), dir.Groups().Group(m.Shard)
	if desired == nil || g == nil {
		return false
	}
	step := nextStep(dir, desired, g.Group)
	return step.Kind == placement.Transfer && step.To == m.To
}

// batch groups planned transfers, because clients wait once per batch. A plan arrives as separate commands, so the
// first transfer lingers for the others.
type batch struct {
	pause           time.Duration
	first, lastBusy time.Time
}

func (b *batch) due(now time.Time, pending, busy bool) bool {
	if busy {
		b.lastBusy = now
	}
	if !pending {
		b.first = time.Time{}
		return false
	}
	if b.first.IsZero() {
		b.first = now
	}
	if now.Sub(b.first) < b.pause/5 || now.Sub(b.lastBusy) <= b.pause {
		return false
	}
	b.first, b.lastBusy = time.Time{}, now
	return true
}
