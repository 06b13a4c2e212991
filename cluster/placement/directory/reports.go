package directory

import (
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/placement"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// ReportInterval is how often a node reports to the meta leader.
	ReportInterval = time.Second
	reportTTL      = 10 * time.Second
	// failoverTime covers the elections after a lost link, and the reports of their results.
	failoverTime = 2 * time.Second
	// maxAge, in microseconds, keeps a peer's value from overflowing.
	maxAge = uint64(time.Hour / time.Microsecond)
)

// Report is the last report of a group's leader.
type Report struct {
	placement.Report
	Raw *peerv1.ShardReport
}

type nodeReport struct {
	degraded    expiring[string]
	load        expiring[*granaryv1.NodeLoad]
	tuning      *granaryv1.NodeTuning // expires with load
	quarantined expiring[[]*peerv1.QuarantinedReplica]
}

type expiring[T any] struct {
	value T
	at    int64
}

func (e *expiring[T]) set(now int64, v T) { e.value, e.at = v, now }

func (e *expiring[T]) get(now int64) (v T, ok bool) {
	if e.at == 0 || !fresh(now, e.at) {
		return v, false
	}
	return e.value, true
}

func fresh(now, at int64) bool { return now-at <= reportTTL.Microseconds() }

// Collect records a node's report on the meta leader and returns everything that is still fresh.
func (d *Directory) Collect(from uint64, r *peerv1.ReportRequest) *peerv1.ReportResponse {
	d.Merge(&peerv1.ReportResponse{Shards: r.GetShards(),
		Nodes: []*peerv1.NodeReport{{Node: from, Ails: r.GetAils(), Load: r.GetLoad(), Tuning: r.GetTuning()}}})
	now := d.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	sender := d.nodes[from]
	sender.quarantined.set(now, r.GetQuarantined())
	d.nodes[from] = sender
	out := &peerv1.ReportResponse{}
	for _, s := range d.shards {
		if fresh(now, s.At) {
			aged := proto.CloneOf(s.Raw)
			aged.Age = uint64(max(now-s.At, 0))
			out.Shards = append(out.Shards, aged)
		}
	}
	for id, n := range d.nodes {
		if reason, ok := n.degraded.get(now); ok {
			load, _ := n.load.get(now)
			out.Nodes = append(out.Nodes, &peerv1.NodeReport{Node: id, Ails: reason, Load: load, Tuning: n.tuning})
		}
	}
	return out
}

// Merge records the meta leader's response. Shard reports keep their age, so a dead leader's last report expires.
func (d *Directory) Merge(r *peerv1.ReportResponse) {
	now := d.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range r.GetShards() {
		conf := &raftpb.ConfState{}
		if s.GetTerm() < d.shards[s.GetShard()].Term || proto.Unmarshal(s.GetConf(), conf) != nil {
			continue
		}
		progress := map[uint64]placement.Progress{}
		for _, p := range s.GetReplicas() {
			progress[p.GetReplica()] = placement.Progress{Match: p.GetMatch(), Active: p.GetActive()}
		}
		d.shards[s.GetShard()] = Report{placement.Report{Leader: s.GetLeader(), Term: s.GetTerm(), Conf: conf,
			Applied: s.GetApplied(), Last: s.GetLast(), Progress: progress,
			At: now - int64(min(s.GetAge(), maxAge))}, s}
	}
	for _, in := range r.GetNodes() {
		n := d.nodes[in.GetNode()]
		n.degraded.set(now, in.GetAils())
		if in.GetLoad() != nil {
			n.load.set(now, in.GetLoad())
			n.tuning = in.GetTuning()
		}
		d.nodes[in.GetNode()] = n
	}
}

// LinkLost records that a peer may have failed.
func (d *Directory) LinkLost() { d.linkLost.Store(d.Now()) }

// FailingOver reports whether leaders may just have changed. Nodes without a replica learn that only from reports.
func (d *Directory) FailingOver() bool {
	at := d.linkLost.Load()
	age := d.Now() - at
	return at != 0 && age >= 0 && age < failoverTime.Microseconds()
}

// SetDegraded records why a node should not lead, or "" if it may.
func (d *Directory) SetDegraded(node uint64, reason string) {
	d.Merge(&peerv1.ReportResponse{Nodes: []*peerv1.NodeReport{{Node: node, Ails: reason}}})
}

// ShardReport returns the last report of a shard and whether it is fresh.
func (d *Directory) ShardReport(shard uint64) (Report, bool) {
	now := d.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	r, ok := d.shards[shard]
	return r, ok && fresh(now, r.At)
}

func (d *Directory) node(id uint64) *nodeReport {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.nodes[id]
	return &n
}

// Degraded returns why a node should not lead, or "" if it is healthy or has not reported.
func (d *Directory) Degraded(node uint64) string {
	reason, _ := d.node(node).degraded.get(d.Now())
	return reason
}

// Healthy reports whether a node has recently said that it may lead.
func (d *Directory) Healthy(node uint64) bool {
	reason, ok := d.node(node).degraded.get(d.Now())
	return ok && reason == ""
}

// NodeLoad returns a node's recently reported load.
func (d *Directory) NodeLoad(node uint64) (*granaryv1.NodeLoad, bool) {
	return d.node(node).load.get(d.Now())
}

// NodeTuning returns what a node reported with its last load, or nil if its tuning is off.
func (d *Directory) NodeTuning(node uint64) *granaryv1.NodeTuning { return d.node(node).tuning }

// CatchingUp reports whether a responsive replica on a node lags by more than maxLag entries.
func (d *Directory) CatchingUp(node, maxLag uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.shards {
		for id, p := range s.Progress {
			if placement.NodeOf(id) == node && p.Active && p.Match+maxLag < s.Last {
				return true
			}
		}
	}
	return false
}

// SampleLoad updates the smoothed shard loads. Every node does so, because any may become the meta leader.
func (d *Directory) SampleLoad() {
	now, t := d.Now(), d.Placement()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.load.Parts(now, t.Parting() != nil)
	for s := range t.Shards() {
		if s.Parent != 0 && d.shards[s.ID].Raw.GetLoad() != nil {
			d.load.Split(s.Parent, s.ID)
		}
	}
	for shard, r := range d.shards {
		if l := r.Raw.GetLoad(); l != nil && fresh(now, r.At) {
			d.load.Take(now, shard, r.Leader, l.GetTurnsPerSecond())
		}
	}
}

// PlannerInput combines the reports with a table and the liveness of the nodes.
func (d *Directory) PlannerInput(t *placement.Table, nodes map[uint64]placement.NodeView) placement.View {
	now := d.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	v := placement.View{Table: t, Now: now, Nodes: maps.Clone(nodes), Reports: map[uint64]placement.Report{},
		Quarantined: map[uint64][]uint64{}, Sizes: map[uint64]uint64{}, Room: map[uint64]uint64{},
		Hottest: map[uint64]float64{}, Load: d.load.Load(), Resting: d.load.Resting(now),
		SplitRests: d.load.SplitRests()}
	for shard, r := range d.shards {
		v.Reports[shard], v.Sizes[shard] = r.Report, r.Raw.GetDiskBytes()
		v.Hottest[shard] = float64(r.Raw.GetHottest()) / 1000
	}
	for _, id := range slices.Sorted(maps.Keys(d.nodes)) {
		n := d.nodes[id]
		if view, ok := v.Nodes[id]; ok {
			view.Ails, _ = n.degraded.get(now)
			v.Nodes[id] = view
		}
		if l, _ := n.load.get(now); l.GetDiskTotalBytes() > 0 {
			v.Room[id] = l.GetDiskFreeBytes() - min(l.GetDiskFreeBytes(), l.GetDiskReserveBytes())
		}
		quarantined, _ := n.quarantined.get(now)
		for _, q := range quarantined {
			if placement.NodeOf(q.GetReplica()) == id {
				v.Quarantined[q.GetShard()] = append(v.Quarantined[q.GetShard()], q.GetReplica())
			}
		}
	}
	return v
}
