// Package replication hosts the Raft groups of a node's shards and gathers what they write into one batch with one sync.
//
// Here live [Host], a pure machine over etcd/raft (proposals, messages, ticks and the news that a batch is durable go in;
// writes, messages and events come out), and the fence that keeps an entry out of any place it was not made for. Here never
// live goroutines, clocks or the network, and nothing that knows what an entry means.
//
// Invariant: an event Committed is given only for entries that are durable on a quorum, in the order of the log, and
// behind the event Lead or Lost that they belong to.
//
// # Replicas
//
// A group's replicas have ids of their own, from [ReplicaID]: a node that is given a shard for a second time comes as another
// replica, so that nobody takes it for the one whose log and votes it no longer has.
//
// # What a driver calls
//
// In any order, between two rounds: [Host.Step] with what peers sent, [Host.Propose], [Host.Confirm], [Host.Tick] each 100 ms,
// [Host.NodeUnreachable], [Host.Transfer], [Host.Hold] and [Host.ImageSent]. Then [Loop.Round], as long as [Host.Busy]. A round is:
//
//	Collect   what the groups have to write goes into the batch
//	Messages  appends and heartbeats may leave: followers write while this node does
//	Events    are told
//	commit    the batch, with a sync
//	Persisted what was said to depend on it is said: to the groups of this node, and with
//	Messages  to others. Votes, requests for votes, and answers to appends never leave before.
//
// A driver that must not block on the disk uses [Loop.Collect], [Loop.Seal] and [Loop.Finish] instead of Round.
//
// # Images
//
// A follower that lacks what Raft no longer sends needs an image of the shard: the event [ImageWanted] says so, in order behind
// the entries that the image must hold. See [Loop.Pause] for how one is installed.
//
// # Changing the replicas
//
// The shard's machine proposes a change (actors.Reconfigure), so that it takes an index as any entry does. Here it is applied
// to Raft when it is committed, once, and its outcome handed to the shard with the entries. Others decide what to ask for.
package replication

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
)

// Limits of a group. What a shard may have uncommitted stays far below maxUncommitted.
const (
	electionTicks  = 10
	heartbeatTicks = 3
	// maxMessage is how much one append holds, if it is more than one entry; maxInflight and maxInflightBytes how many may be on
	// their way to one follower.
	maxMessage       = 256 << 10
	maxInflight      = 256
	maxInflightBytes = 2 << 20
	// maxApplying is how much a shard is given in one round, and at most twice of it, beside one entry, while it has no room.
	maxApplying    = 1 << 20
	maxUncommitted = 1 << 30
	// maxReads is how much is read from disk in one round for followers that lag, of all groups together.
	maxReads = 4 << 20
	// maxRereads is how much of large entries is read from disk repeatedly, per tick.
	maxRereads = 8 << 20
)

// ReplicaID is the id of a shard's replica in Raft. node is from 1 to 2^32-1; serial tells apart the replicas that a shard had
// over time, and is 0 for those it began with.
func ReplicaID(node uint64, serial uint32) uint64 { return node | uint64(serial)<<32 }

// NodeOf is the node that a replica is on.
func NodeOf(replica uint64) uint64 { return replica & 0xffffffff }

// Event is something that happened to a shard's group. For the shard's machine: one of actors.Lead, actors.Lost,
// *actors.Committed and actors.Confirmed. For whoever drives it: [Restarted], [ImageWanted] and [Failed].
type Event struct {
	Shard uint64
	Input any
}

// Failed tells that a group can go on no more: its log cannot be read, or it was asked for what can only be if a log was
// lost. The host has removed it.
type Failed struct{ Err error }

// Message is a message of a shard's group for its replica on another node.
type Message struct {
	// To is a node, Shard the group. M must not be changed.
	To, Shard uint64
	M         *raftpb.Message
}

// group is one Raft group of the host.
type group struct {
	shard     uint64
	replica   uint64
	node      *raft.RawNode
	log       *persistence.Log
	conf      *raftpb.ConfState // behind the last entry that the shard was given
	leading   bool
	leader    uint64 // replica; 0: not known
	term      uint64
	round     uint64 // counts the beginnings of the shard; proposals of an older one are dropped
	barrier   bool   // the empty entry behind which the round begins is still to be proposed
	last      uint64 // index of the last entry, proposed ones included
	sent      uint64 // index of the last entry of which sends have left already
	written   uint64 // index of the last entry in a batch, and of the last that is durable
	durable   uint64
	change    uint64            // index up to which there may be a change of the replicas that is not committed
	delivered uint64            // index of the last entry that the shard was given
	given     int               // bytes of entries that it was given in this round
	held      bool              // the shard has no room for more
	kept      []*raftpb.Message // to be stepped when it has
	keptTo    uint64            // index up to which these say that it was applied
	responses []*raftpb.Message // to be stepped or sent when the batch is durable
	collected bool              // it waits for the open batch
	appending bool              // it waits for the sealed batch
	paused    bool
	gone      bool // it failed or was removed
	dirty     bool
	stands    int // for how many ticks more this replica wants to be elected
	// beatAnswered tells that a replica answered a heartbeat since the last round.
	beatAnswered bool
	unconfirmed  uint64 // the token of the last Confirm until it is answered, or 0
	beats        bool   // it leads, and its heartbeats leave together with those of the others
	// answered is the tick in which a replica answered this leader last.
	answered  map[uint64]int
	early     earlyElection
	candidacy candidacy
}

// Host runs the Raft groups of one node.
type Host struct {
	node   uint64
	groups map[uint64]*group
	order  []*group
	dirty  []*group
	synced []*group // wait for the batch to be durable
	later  []*group // have more entries for their shards than one round should have
	events []Event
	out    []Message
	reads  persistence.ReadAhead
	ticks  int
	logged map[string]*logWindow // by format string

	leaderEpoch uint64
	held        map[uint64]bool // nodes whose followers' election timers are stopped

	// Logger receives Raft's warnings and errors. By default they are discarded.
	Logger *slog.Logger
	// MaxInflight is how many appends may be on their way to a replica that has not answered; 256 by default. To be set before
	// groups are added.
	MaxInflight int
}

// NewHost returns a host without groups, of a node.
func NewHost(node uint64) *Host {
	return &Host{node: node, groups: map[uint64]*group{}, MaxInflight: maxInflight, held: map[uint64]bool{},
		logged: map[string]*logWindow{}, Logger: slog.New(slog.DiscardHandler)}
}

// Add opens the group of a shard over its log. replica is the id of this node's, applied the index up to which the shard has
// applied the log.
func (h *Host) Add(shard, replica uint64, log *persistence.Log, applied uint64) error {
	if h.groups[shard] != nil {
		return fmt.Errorf("shard %d: already open", shard)
	}
	g := &group{shard: shard}
	if err := h.open(g, replica, log, applied); err != nil {
		return err
	}
	h.groups[shard] = g
	h.order = append(h.order, g)
	h.touch(g)
	return nil
}

// open begins a group from what its log says.
func (h *Host) open(g *group, replica uint64, log *persistence.Log, applied uint64) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("shard %d: %w", g.shard, cause(p))
		}
	}()
	hard, conf, err := log.InitialState()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	log.Share(&h.reads)
	node, err := raft.NewRawNode(&raft.Config{
		ID: replica, ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, Storage: log, Applied: applied,
		AsyncStorageWrites: true, MaxSizePerMsg: maxMessage, MaxInflightMsgs: h.MaxInflight, MaxInflightBytes: maxInflightBytes,
		MaxCommittedSizePerReady: maxApplying, MaxUncommittedEntriesSize: maxUncommitted,
		CheckQuorum: true, PreVote: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: raftLogger{h, g.shard},
	})
	if err != nil {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	*g = group{shard: g.shard, replica: replica, node: node, log: log, conf: conf, term: hard.GetTerm(), round: g.round, last: last, delivered: applied, dirty: g.dirty,
		answered: map[uint64]int{}}
	return nil
}

// Remove closes the group of a shard. Nothing is told to the shard. Its collected writes must be durable
// before its keys are deleted, or they would bring some back.
func (h *Host) Remove(shard uint64) {
	g := h.groups[shard]
	if g == nil {
		return
	}
	g.gone = true
	h.leaderEpoch++
	delete(h.groups, shard)
	h.order = slices.DeleteFunc(h.order, func(o *group) bool { return o == g })
}

// at is the group of a shard if it goes on, else nil: it failed, was removed or is paused.
func (h *Host) at(shard uint64) *group {
	if g := h.groups[shard]; g != nil && !g.paused {
		return g
	}
	return nil
}

func (h *Host) touch(g *group) {
	if !g.dirty {
		g.dirty = true
		h.dirty = append(h.dirty, g)
	}
}

// Campaign lets every group of which this node is the only voter elect it now instead of after a timeout.
func (h *Host) Campaign() error { return h.each(h.campaign) }

// Stand lets this node's replica be elected for a shard that was split off, now or with one of the next ticks: the other replicas may
// not have come to the split yet.
func (h *Host) Stand(shard uint64) error {
	g := h.at(shard)
	if g == nil {
		return nil
	}
	g.stands = standTicks
	h.touch(g)
	return h.try(g, func(g *group) error { return g.node.Campaign() })
}

// standTicks is how long that goes on; behind it Raft's own timeout has come.
const standTicks = 20

func (h *Host) campaign(g *group) error {
	if g.paused || len(g.conf.GetVoters()) != 1 || g.conf.GetVoters()[0] != g.replica || len(g.conf.GetVotersOutgoing()) > 0 {
		return nil
	}
	if err := g.node.Campaign(); err != nil {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	h.touch(g)
	return nil
}

// Tick moves the logical clock of all groups on.
func (h *Host) Tick() error {
	h.ticks++
	h.reads.Debt = max(0, h.reads.Debt-maxRereads)
	return h.each(func(g *group) error {
		if g.paused || h.awaitVotes(g) {
			return nil
		}
		// An election must not time out on the replica's own write, or a slow disk would never finish one.
		if g.leader == 0 && (g.collected || g.appending) {
			return nil
		}
		if h.held[NodeOf(g.leader)] {
			return nil
		}
		g.node.Tick()
		// A new leader's clock goes on faster once, so that the heartbeats of all groups leave in the same tick, in one frame for
		// each node. An idle cluster does little else than sending and reading frames.
		for i := 0; g.leading && !g.beats && i < (h.ticks-1)%heartbeatTicks; i++ {
			g.node.Tick()
		}
		g.beats = g.leading
		if g.leader != 0 {
			g.stands = 0
		} else if g.stands > 0 {
			g.stands--
			if err := g.node.Campaign(); err != nil {
				return fmt.Errorf("shard %d: %w", g.shard, err)
			}
		}
		h.touch(g)
		return h.begin(g)
	})
}

// each does something to all groups, in their order. One that fails leaves the others alone.
func (h *Host) each(fn func(*group) error) error {
	for i := 0; i < len(h.order); {
		g := h.order[i]
		if err := h.try(g, fn); err != nil {
			return err
		}
		if !g.gone {
			i++
		}
	}
	return nil
}

// Step hands a message of another replica to the group of a shard. What is not for this replica, or is no message between
// replicas, is dropped: the network may hold messages for one that was here before.
func (h *Host) Step(shard uint64, m *raftpb.Message) error {
	g := h.at(shard)
	if g == nil || m.GetTo() != g.replica || m.GetFrom() == g.replica || m.GetFrom() == raft.None || m.GetTerm() == 0 {
		return nil
	}
	switch m.GetType() {
	case raftpb.MsgApp:
		for i, e := range m.GetEntries() {
			if e.GetIndex() != m.GetIndex()+1+uint64(i) {
				return nil
			}
		}
	case raftpb.MsgHeartbeatResp, raftpb.MsgAppResp, raftpb.MsgVoteResp: // a vote too: who was just elected may have to hand over at once
		g.beatAnswered = g.beatAnswered || m.GetType() == raftpb.MsgHeartbeatResp
		g.answered[m.GetFrom()] = h.ticks
		g.candidacy.received(m)
	case raftpb.MsgPreVote:
		if g.candidate() { // the sender may be writing its vote for this replica, and would then depose it
			return nil
		}
	case raftpb.MsgVote, raftpb.MsgPreVoteResp, raftpb.MsgHeartbeat, raftpb.MsgTimeoutNow:
	default:
		return nil
	}
	h.touch(g)
	if h.ticks < g.early.until {
		return h.try(g, func(g *group) error { return h.stepEarly(g, m) })
	}
	return h.try(g, func(g *group) error { return step(g, m) })
}

// step lets Raft take a message. That it does not know the sender (any more) is no error.
func step(g *group, m *raftpb.Message) error {
	if err := g.node.Step(m); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	return nil
}

// NodeUnreachable tells that messages to a node may have been lost: to its replicas no more is sent before an answer came.
func (h *Host) NodeUnreachable(node uint64) {
	for _, g := range h.order {
		if g.paused || !g.leading {
			continue
		}
		for _, ids := range [][]uint64{g.conf.GetVoters(), g.conf.GetLearners(), g.conf.GetVotersOutgoing()} {
			for _, id := range ids {
				if NodeOf(id) == node {
					g.node.ReportUnreachable(id)
					h.touch(g)
				}
			}
		}
	}
}

// Transfer lets a replica take over the leadership of a shard, and says in one line why it cannot. From here on proposals are
// lost with all that the shard has under way, until another leads or about a second has passed. So the driver first takes in
// nothing more for the shard, gives it actors.Idle with Hold, and waits until [actors.Shard.Settled]; whatever it holds back
// meanwhile, it passes on or back when Lost arrives, or when the group's Status has nobody Transferring any more.
func (h *Host) Transfer(shard, replica uint64) error {
	g := h.at(shard)
	if g == nil || !g.leading {
		return fmt.Errorf("shard %d: this node is not the leader", shard)
	}
	if !slices.Contains(g.conf.GetVoters(), replica) {
		return fmt.Errorf("shard %d: replica %d of node %d is not a voter", shard, replica>>32, NodeOf(replica))
	}
	if replica == g.replica {
		return nil
	}
	p := g.node.Status().Progress[replica]
	if !h.answers(g, replica) || p.Match+maxInflight < g.last {
		return fmt.Errorf("shard %d: node %d is lagging, at index %d of %d", shard, NodeOf(replica), p.Match, g.last)
	}
	g.node.TransferLeader(replica)
	h.touch(g)
	return nil
}

// Hold tells whether a shard has no room for more entries for now. It is given two MiB more at most, or one entry that is longer.
// Raft takes in what its leader sends all the same: it is on disk.
func (h *Host) Hold(shard uint64, hold bool) error {
	g := h.groups[shard]
	if g == nil || g.held == hold {
		return nil
	}
	g.held = hold
	if hold || len(g.kept) == 0 || g.paused {
		return nil
	}
	h.touch(g)
	return h.try(g, h.release)
}

// Propose hands an entry to a shard's group. It is refused, and the shard told that its speculation is lost, when the
// term in which its turns ran is over or another entry has taken its index. Once one is refused, so are all that were
// made before the shard heard of it: they follow what is not there.
func (h *Host) Propose(shard uint64, p actors.Proposal) error {
	g := h.at(shard)
	if g == nil { // the shard is in quarantine
		return lost(shard, p)
	}
	h.touch(g)
	return h.try(g, func(g *group) error { return h.propose(g, p) })
}

// lost tells whether the node must stop because a proposal is not taken: what follows from its sends must not be written.
func lost(shard uint64, p actors.Proposal) error {
	if !p.Sent {
		return nil
	}
	return fmt.Errorf("shard %d: cannot write entry %d, whose sends were already dispatched", shard, p.Index)
}

func (h *Host) propose(g *group, p actors.Proposal) error {
	if !g.leading || g.term != p.Term || g.round != p.Round { // the shard was told, or will be
		return lost(g.shard, p)
	}
	if p.Index == g.last+1 {
		var err error
		if p.Conf != nil {
			err = h.change(g, p.Conf)
		} else {
			err = g.node.Propose(p.Data)
		}
		if err == nil {
			g.last = p.Index
			if p.Sent {
				g.sent = p.Index
			}
			return nil
		}
		if err != raft.ErrProposalDropped { //nolint:errorlint // raft returns it as it is
			return fmt.Errorf("shard %d: %w", g.shard, err)
		}
	}
	if err := lost(g.shard, p); err != nil {
		return err
	}
	// let the shard begin anew behind everything in the log
	h.events = append(h.events, Event{g.shard, actors.Lost{}}, h.lead(g))
	g.barrier = true
	return h.begin(g)
}

// lead opens the next round of a shard.
func (h *Host) lead(g *group) Event {
	g.round++
	return Event{g.shard, actors.Lead{Term: g.term, Round: g.round}}
}

// begin proposes the barrier of a round if it is still to be proposed. Raft drops it while it hands its leadership over,
// and when it has just lost it: then the next tick tries again, or the shard hears that it is lost.
func (h *Host) begin(g *group) error {
	if !g.barrier {
		return nil
	}
	err := g.node.Propose(nil)
	if err == nil {
		g.barrier = false
		g.last++
	} else if !errors.Is(err, raft.ErrProposalDropped) {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	return nil
}

// change proposes a change of the configuration. One that it does not allow, or that Raft would follow up by itself, becomes
// an empty entry, as Raft makes of one that it does not allow: in the log it would stop every replica.
func (h *Host) change(g *group, data []byte) error {
	cc, err := persistence.DecodeChange(raftpb.EntryConfChangeV2, data)
	if err == nil {
		_, err = persistence.NextConf(g.conf, raftpb.EntryConfChangeV2, data)
	}
	if err != nil {
		return g.node.Propose(nil)
	}
	if leave, _ := cc.EnterJoint(); leave {
		return g.node.Propose(nil)
	}
	// A leader that is to go does not leave a joint configuration: it would be removed with a log that may be longer than those of
	// the others, who need its vote until they have heard that they are by themselves. Whoever it hands over to leaves it.
	if cc.LeaveJoint() && !slices.Contains(g.conf.GetVoters(), g.replica) {
		return g.node.Propose(nil)
	}
	if len(g.kept) > 0 { // Raft allows a change only when the one before is applied
		if err := h.release(g); err != nil {
			return err
		}
	}
	g.change = g.last + 1
	return g.node.ProposeConfChange(cc)
}

// Confirm asks a shard's group whether this node still leads; actors.Confirmed is the answer.
func (h *Host) Confirm(shard, token uint64) {
	if g := h.at(shard); g != nil && g.leading {
		g.confirm(token)
		h.touch(g)
	}
}

func (g *group) confirm(token uint64) {
	g.unconfirmed = token
	g.node.ReadIndex(binary.BigEndian.AppendUint64(nil, token))
}

// Busy tells whether Collect has something to do.
func (h *Host) Busy() bool { return len(h.dirty) > 0 || len(h.later) > 0 }

// Events returns what happened since the last call, in order.
func (h *Host) Events() []Event {
	e := h.events
	h.events = nil
	return e
}

// Messages returns what may leave the node now, in order. Behind [Host.Collect] that is what need not be durable here first;
// the rest comes behind [Host.Persisted]. Any of them may be lost.
func (h *Host) Messages() []Message {
	m := h.out
	h.out = nil
	return m
}
