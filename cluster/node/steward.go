package node

import (
	"context"
	"strings"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/membership"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// stewardTicks is every which tick the leaders of this node look whether their groups are as they are wished.
	stewardTicks = 2
	stewardEvery = stewardTicks * tickEvery
	// reportEvery is the beat of reports to the leader of the meta group, and of its plans.
	reportEvery = time.Second
	// unseenPatience is how long gossip may not know a member before it counts as dead, since this node began to look.
	unseenPatience = 10 * time.Second
	// stepPatience is how long a step towards the wish may take before it is tried again: it may have been lost with a leader.
	stepPatience = 3 * time.Second
)

// passPause is between two times when a node hands groups over because a plan wishes it: clients wait a little each time, and nobody is
// in a hurry. Tests have less.
var passPause = 5 * time.Second

// wishes of a plan are gathered for a fifth of that before they are followed: each comes with a command of its own, and those behind the first
// would wait for the pause.
type wishes struct{ since time.Time }

// gathered tells whether they are, given whether there are any now.
func (w *wishes) gathered(now time.Time, some bool) bool {
	if !some {
		w.since = time.Time{}
		return false
	}
	if w.since.IsZero() {
		w.since = now
	}
	return now.Sub(w.since) >= passPause/5
}

// groups is what this node knows of its Raft groups, as of the last tick. It is immutable.
type groups struct {
	leaders map[uint64]leading // of each shard
	led     []led
}

// leading is the replica that leads a group, and its term.
type leading struct{ replica, term uint64 }

// led is a group that this node leads.
type led struct {
	shard, term uint64
	applied     uint64
	group       placement.Group
}

// leader is the node that leads a shard, as far as this one knows.
func (c *cluster) leader(shard uint64) (node uint64, ok bool) {
	node, _, ok = c.leading(shard)
	return node, ok
}

// leading is the node that leads a shard, and its term: as this node's own replica knows, or as its leader reported,
// whichever is of the newer term. A replica that was taken out of its group while it was cut off never hears of another.
func (c *cluster) leading(shard uint64) (node, term uint64, ok bool) {
	own, known := c.groups.Load().leaders[shard]
	if known && placement.NodeOf(own.replica) == c.node.id {
		return c.node.id, own.term, true
	}
	if r, ok := c.reports.of(shard, c.node.now()); ok && (!known || r.Term > own.term) {
		return placement.NodeOf(r.Leader), r.Term, true
	}
	return placement.NodeOf(own.replica), own.term, known
}

// reports are how the leaders of groups last saw them: on the node that leads the meta group, as they reported it; on the
// others, as that node passed it on.
type reports struct {
	mu   sync.Mutex
	from map[uint64]report       // by shard
	out  map[uint64]outOfService // by node
	load map[uint64]nodeLoad     // by node
	ails map[uint64]ailment      // by node
}

// report of a group.
type report struct {
	placement.Report
	raw *peerv1.ShardReport
}

// reportAge is how long a report counts, and reportKept how long it is passed on.
const reportAge = 10 * time.Second

// maxAge is how old a report is at most, in microseconds: beyond it all are the same.
const maxAge = uint64(time.Hour / time.Microsecond)

// take keeps, of each shard, the report of the newest term. One that was passed on is as old as it was there: a replica must not
// take what a leader said before it was gone for what it says now.
func (r *reports) take(now int64, list []*peerv1.ShardReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.from == nil {
		r.from = map[uint64]report{}
	}
	for _, s := range list {
		if old, ok := r.from[s.GetShard()]; ok && s.GetTerm() < old.Term {
			continue
		}
		conf := &raftpb.ConfState{}
		if err := proto.Unmarshal(s.GetConf(), conf); err != nil {
			continue
		}
		p := map[uint64]placement.Progress{}
		for _, f := range s.GetReplicas() {
			p[f.GetReplica()] = placement.Progress{Match: f.GetMatch(), Active: f.GetActive()}
		}
		r.from[s.GetShard()] = report{placement.Report{Leader: s.GetLeader(), Term: s.GetTerm(), Conf: conf, Applied: s.GetApplied(), Last: s.GetLast(), Progress: p,
			At: now - int64(min(s.GetAge(), maxAge))}, s}
	}
}

// of a shard, if it is not too old.
func (r *reports) of(shard uint64, now int64) (report, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, ok := r.from[shard]
	return p, ok && now-p.At <= reportAge.Microseconds()
}

func (r *reports) all() map[uint64]placement.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[uint64]placement.Report, len(r.from))
	for k, v := range r.from {
		all[k] = v.Report
	}
	return all
}

// raw are the reports that are not too old, to be passed on.
func (r *reports) raw(now int64) (list []*peerv1.ShardReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, v := range r.from {
		if now-v.At <= reportAge.Microseconds() {
			s := v.raw
			list = append(list, &peerv1.ShardReport{Shard: s.GetShard(), Leader: s.GetLeader(), Term: s.GetTerm(), Conf: s.GetConf(), WishVersion: s.GetWishVersion(),
				Applied: s.GetApplied(), Last: s.GetLast(), Replicas: s.GetReplicas(), Load: s.GetLoad(), DiskBytes: s.GetDiskBytes(), TakenIn: s.GetTakenIn(), Hottest: s.GetHottest(), Age: uint64(max(now-v.At, 0)),
				Unavailable: s.GetUnavailable()})
		}
	}
	return list
}

// steward is the goroutine that brings groups to where they are wished, reports, and plans while this node leads the meta
// group.
type steward struct {
	*cluster
	tried map[uint64]time.Time // steps under way, by shard
	gone  map[uint64]int64     // when a leader first showed that the replica of this node is gone, by shard, in Unix microseconds
	ruled time.Time            // since when this node leads the meta group
	since map[uint64]ledSince  // of the groups led here
	said  string               // what ailed when it was last reported

	passes chan struct{} // a token for whoever hands groups over because a plan wishes it
	wishes wishes        // of groups that are to be handed over

	warmth placement.Warmth
	sizes  sizes
	asked  map[uint64]*hottest // busy shards, for their hottest grain, when they were reported last
}

// ledSince is since when this node leads a group, in a term.
type ledSince struct {
	term uint64
	at   time.Time
}

// leadsSince notes which groups this node leads. What was tried in an earlier term is over.
func (s *steward) leadsSince(g *led) time.Time {
	l := s.since[g.shard]
	if l.term != g.term {
		l = ledSince{g.term, time.Now()}
		s.since[g.shard] = l
		delete(s.tried, g.shard)
	}
	return l.at
}

// run ends with the node.
func (s *steward) run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-s.node.stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	var reported time.Time
	for {
		select {
		case <-s.changed:
		case <-s.node.stop:
			return
		}
		t := s.table.Load()
		if t == nil {
			s.birth(ctx)
			continue
		}
		if s.left.Load() {
			continue // nobody listens to it any more
		}
		s.drained(t)
		s.split(ctx, t)
		s.reconcile(t)
		if time.Since(reported) >= reportEvery || s.node.ails.why() != s.said {
			reported, s.said = time.Now(), s.node.ails.why()
			s.repair(t)
			s.report(ctx)
			s.feel()
			s.plan(ctx, t)
		}
	}
}

// birth journals the cluster that this node has formed, when it leads the meta group.
func (s *steward) birth(ctx context.Context) {
	if !s.meta.leading.Load() {
		return
	}
	id := s.node.store.Identity()
	b := &metav1.Birth{ClusterId: id.ClusterID, ClusterName: id.ClusterName, Shards: uint32(id.Shards), ReplicationFactor: uint32(s.o.factor()), First: s.info()}
	b.Versions = s.node.supportedVersions().Message()
	b.BootstrapVoters = uint32(placement.BootstrapVoters(s.o.founders(), s.o.factor()))
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd := &metav1.Command{Id: commandID(), What: &metav1.Command_Birth{Birth: b}}
	r, err := s.proposeOnce(ctx, cmd)
	if err == nil {
		err = placement.Refusal(cmd, r)
	}
	if err != nil {
		s.node.opts.Logger.Warn("cluster bootstrap is not committed yet", "error", err)
	}
}

// reconcile lets each group that this node leads take the next step towards its wish.
func (s *steward) reconcile(t *placement.Table) {
	if s.leaving.Load() {
		return
	}
	ails, fled := s.node.ails.why() != "", 0
	var wished []pass
	if !ails {
		for _, r := range s.node.runners() {
			r.fleeing.Store(false)
		}
	}
	for _, g := range s.groups.Load().led {
		since := s.leadsSince(&g)
		if ails && fled < gettingReady && s.flee(&g) {
			fled++
			continue
		}
		wish := t.Shard(g.shard)
		if wish == nil || time.Since(s.tried[g.shard]) < stepPatience && g.group.Pending {
			continue
		}
		step := placement.Next(wish, g.group)
		switch step.Kind {
		case placement.Change:
			if time.Since(s.tried[g.shard]) < stewardEvery {
				continue
			}
			data, err := proto.Marshal(step.Change)
			if err != nil {
				continue
			}
			s.tried[g.shard] = time.Now()
			s.node.opts.Logger.Debug("changing Raft configuration", "shard", wish.Name(), "why", step.Why)
			s.node.toGroup(g.shard, actors.Reconfigure{Change: data, For: proto.CloneOf(g.group.Conf)})
		case placement.Transfer:
			// what was tried last may be the change to a joint configuration, which should not last: each commit needs more answers in it
			waits := time.Since(s.tried[g.shard]) < stepPatience && len(g.group.Conf.GetVotersOutgoing()) == 0
			// who has just handed over may ail, and this node hear of it with its next report only
			if waits || time.Since(since) < 2*reportEvery || s.goes(placement.NodeOf(step.To)) || s.reports.catchesUp(placement.NodeOf(step.To)) || s.reports.ailment(s.node.now(), placement.NodeOf(step.To)) != "" {
				continue
			}
			wished = append(wished, pass{g.shard, step.To})
		}
	}
	if s.wishes.gathered(time.Now(), len(wished) > 0) {
		s.passOn(wished)
	}
}

// passOn hands over what a plan wishes others to lead, if nothing is being handed over for that. What has another wish by the time
// when the others are ready stays.
func (s *steward) passOn(wished []pass) {
	select {
	case s.passes <- struct{}{}:
	default:
		return
	}
	s.wishes = wishes{}
	for _, p := range wished {
		s.tried[p.shard] = time.Now()
	}
	s.node.spawn(func() {
		defer func() { <-s.passes }()
		ctx := s.node.context()
		defer pause(ctx, passPause)
		s.node.pass(ctx, wished, readyPatience, func(p pass, ready bool) bool { return ready && s.wished(p) })
	})
}

// wished tells whether a shard that this node leads is still to be led by another replica, and why that is so.
func (c *cluster) wished(p pass) bool {
	wish := c.table.Load().Shard(p.shard)
	for _, g := range c.groups.Load().led {
		if g.shard == p.shard && wish != nil {
			step := placement.Next(wish, g.group)
			if step.Kind == placement.Transfer && step.To == p.to {
				c.node.opts.Logger.Debug("transferring leadership", "shard", wish.Name(), "to",
					placement.NodeOf(step.To), "why", step.Why)
				return true
			}
		}
	}
	return false
}

// accompanied tells whether another node is up and stays.
func (c *cluster) accompanied() bool {
	for _, m := range c.fellows() {
		if !m.Self && !m.Leaving && m.Status == membership.Alive {
			return true
		}
	}
	return false
}

// goes tells whether a node says that it is about to stop.
func (c *cluster) goes(node uint64) bool {
	for _, m := range c.fellows() {
		if m.Node == node && m.Leaving {
			return true
		}
	}
	return false
}

// busyTurns is from how many turns a second on a shard is asked for its hottest grain with each report.
const busyTurns = 1000

// hottestOf is how much of what a busy shard does is done by one grain, in thousandths, as it answered since the last report; all, as
// long as that is not known.
func (s *steward) hottestOf(shard uint64, turns float64) (share uint32) {
	if turns < busyTurns {
		delete(s.asked, shard)
		return 0
	}
	share = 1000
	if before := s.asked[shard]; before != nil {
		select {
		case <-before.done:
			if len(before.top) > 0 {
				share = uint32(1000 * before.top[0].Share)
			}
		default: // it has more to do than to answer
			return share
		}
	}
	next := &hottest{limit: 1, done: make(chan struct{})}
	s.asked[shard] = next
	s.node.runner(shard).post(next)
	return share
}

// report tells the leader of the meta group how the groups are that this node leads.
func (s *steward) report(ctx context.Context) {
	leader, ok := s.leader(persistence.MetaShard)
	if !ok {
		return
	}
	var list []*peerv1.ShardReport
	s.sizes.measured = 0
	for _, g := range s.groups.Load().led {
		conf, err := proto.Marshal(g.group.Conf)
		if err != nil {
			continue
		}
		r := &peerv1.ShardReport{Shard: g.shard, Leader: g.group.Self, Term: g.term, Conf: conf, Applied: g.applied, Last: g.group.Last}
		for id, p := range g.group.Progress {
			image := s.transfers.get(g.shard, id)
			r.Replicas = append(r.Replicas, &peerv1.ReplicaReport{Replica: id, Match: p.Match, Active: p.Active, ImageBytes: image.sent, ImageTotal: image.total})
		}
		if g.shard != persistence.MetaShard {
			r.Load = s.node.meter.shard(g.shard).Message()
			r.DiskBytes = s.sizes.of(s.node.store, g.shard)
			own, _ := s.node.runner(g.shard).stands()
			r.TakenIn, r.Unavailable = own.takenIn, strings.ToValidUTF8(s.node.unavailable(g.shard), "?")
			r.Hottest = s.hottestOf(g.shard, r.Load.GetTurnsPerSecond())
		}
		list = append(list, r)
	}
	load := s.node.load().Message()
	begun := time.Now()
	if leader == s.node.id {
		s.heard.Store(&begun)
		s.reports.takeLoads(s.node.now(), []*peerv1.NodeReport{{Node: leader, Load: load}})
		s.reports.take(s.node.now(), list)
		s.reports.takeQuarantined(s.node.now(), s.node.id, s.quarantined())
		s.reports.takeAilment(s.node.now(), s.node.id, s.node.ails.why())
		return
	}
	addr, ok := s.peerAddress(leader)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportEvery)
	defer cancel()
	a, err := s.links.Report(ctx, addr, &peerv1.ReportRequest{Shards: list, Quarantined: s.quarantined(), Ails: s.node.ails.why(), Load: load,
		Supported: s.node.supportedVersions().Message()})
	if err != nil {
		s.node.opts.Logger.Debug("cannot report to the meta group leader", "node", leader, "error", err)
		return
	}
	s.heard.Store(&begun)
	s.reports.take(s.node.now(), a.GetShards())
	s.reports.takeLoads(s.node.now(), a.GetNodes())
	for _, n := range a.GetNodes() {
		s.reports.takeAilment(s.node.now(), n.GetNode(), n.GetAils())
	}
}

// view is what a plan rests on.
func (c *cluster) view(t *placement.Table) placement.View {
	now := c.node.now()
	v := placement.View{Table: t, Now: now, Nodes: map[uint64]placement.NodeView{}, Reports: c.reports.all(), Quarantined: c.reports.quarantined(now)}
	if warm := c.warm.Load(); warm != nil {
		v.Load, v.Resting, v.SplitRests = warm.load, warm.resting, warm.splits
	}
	c.reports.space(&v)
	for _, m := range c.fellows() {
		l := placement.Suspect
		switch m.Status {
		case membership.Alive:
			l = placement.Alive
		case membership.Dead, membership.Left:
			l = placement.Dead
		case membership.Suspect:
		}
		if m.Self {
			l = placement.Alive
		}
		if m.Leaving && l != placement.Dead {
			l = placement.Suspect // it is given nothing new
		}
		v.Nodes[m.Node] = placement.NodeView{Liveness: l, Since: c.clusterTime(m.Since).UnixMicro(),
			Ails: c.reports.ailment(now, m.Node)}
	}
	if time.Since(c.started) < unseenPatience {
		return v
	}
	for n := range t.Members() {
		if _, heard := v.Nodes[n.ID]; !heard {
			v.Nodes[n.ID] = placement.NodeView{Liveness: placement.Dead, Since: c.clusterTime(c.started).UnixMicro()}
		}
	}
	return v
}

// plan is the planner's beat on the node that leads the meta group.
func (s *steward) plan(ctx context.Context, t *placement.Table) {
	if !s.meta.leading.Load() {
		s.ruled = time.Time{}
		return
	}
	s.activateVersions(ctx)
	s.endBootstrap(ctx)
	if s.ruled.IsZero() {
		s.ruled = time.Now()
	}
	if time.Since(s.ruled) < 2*reportEvery {
		return // the others have not reported to this node yet
	}
	for _, d := range placement.Plan(s.view(t), placement.Config{}) {
		if !s.decide(ctx, d.Command(nil)) {
			return
		}
	}
}
