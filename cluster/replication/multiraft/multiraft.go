// Package multiraft schedules the Raft groups of a node. It never writes to disk: appends are returned as effects,
// one at a time, and the groups keep running while one is in flight.
package multiraft

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
)

// TickInterval is the period of Raft's logical clock.
const TickInterval = 100 * time.Millisecond

const (
	// After an append has taken stallTicks, the node transfers its leaderships. After muteTicks it also stops
	// exchanging messages, so that peers neither follow it nor count on it.
	stallTicks = 40
	muteTicks  = 50
	// withdrawTicks is how long a failed leader may take to transfer its leadership.
	withdrawTicks = 10
	// viewTicks is the period at which follower progress is published.
	viewTicks = 3
)

// Scheduler belongs to one goroutine, except for its exported fields.
type Scheduler struct {
	Backlog                    Backlog
	LeaderChanges, ConfChanges atomic.Uint64
	// Stalled is set while an append takes too long.
	Stalled atomic.Bool

	node   uint64
	host   *replication.Host
	loop   *replication.Loop
	shards []uint64 // ever opened, sorted
	ticks  int
	events []replication.Event

	inFlight     *replication.Append
	appendTicks  int       // age of inFlight
	open, sealed afterSync // of the open batch and of inFlight

	withdrawing map[uint64]int // deadline in ticks, by shard
	installing  map[uint64]bool
	early       map[uint64]*raftpb.Message // this tick's last message for a replica that is not open
	snapshots   snapshotQueue
	detector    detector

	view        *View
	lastLeaders map[uint64]uint64 // replica by shard, also while none is known
	leaderEpoch uint64
	refresh     bool
}

// afterSync is what waits for a batch to become durable.
type afterSync struct {
	events       []replication.Event
	reconfigured []uint64 // shards whose new configuration is not published until then
}

// New returns the scheduler of an empty host.
func New(node uint64, host *replication.Host, store *persistence.Store) *Scheduler {
	return &Scheduler{node: node, host: host, loop: replication.NewLoop(host, store), view: &View{},
		detector: detector{host: host}, lastLeaders: map[uint64]uint64{},
		withdrawing: map[uint64]int{}, installing: map[uint64]bool{}, early: map[uint64]*raftpb.Message{}}
}

// Step handles one input. After an error the node must stop.
func (s *Scheduler) Step(input any) error {
	switch in := input.(type) {
	case Tick:
		return s.tick(in.Late)
	case Message:
		return s.Receive(in)
	case Propose:
		return s.propose(in)
	case Appended:
		return s.appended()
	case Resume:
		return s.resume(in.Shard)
	case Restart:
		return s.host.Restart(in.Shard)
	case Open:
		return s.openGroup(in)
	case Unreachable:
		s.host.NodeUnreachable(in.Node)
	case Refused:
		return s.detector.refused(in.Node)
	case Transfer:
		in.Done(s.host.Transfer(in.Shard, in.To))
	case Withdraw:
		s.withdraw(in.Shard)
	case Close:
		s.closeGroup(in.Shard, Closed{})
	case Snapshot:
		s.offer(in)
	case Installed:
		delete(s.installing, in.Shard)
		in.Done(in.Err)
	case SnapshotSent:
		s.snapshotSent(in)
	case Refresh:
		s.refresh = true
	default:
		return fmt.Errorf("multiraft: unknown input %T", input)
	}
	return nil
}

// Flush returns the effects of the inputs so far. Call it again while [Scheduler.Busy].
func (s *Scheduler) Flush() (Effects, error) {
	needsSync, err := s.loop.Collect()
	if err != nil {
		return Effects{}, err
	}
	fx := Effects{Messages: s.host.Messages(), Events: s.paceSnapshots(append(s.host.Events(), s.events...))}
	s.events = nil
	if s.muted() {
		fx.Messages = nil
	}
	for _, e := range fx.Events {
		if c, ok := e.Input.(*actors.Committed); ok {
			err = errors.Join(err, s.committed(e.Shard, c))
		}
	}
	if s.inFlight == nil && (needsSync || len(s.open.events) > 0) {
		s.inFlight, s.sealed, s.open = s.loop.Seal(), s.open, afterSync{}
		fx.Append = s.inFlight
	}
	s.updateView(&fx)
	if fx.LeadersChanged {
		fx.Replaced = s.detector.newlyReplaced(s.view)
	}
	return fx, err
}

// Busy reports whether Flush has more to return.
func (s *Scheduler) Busy() bool { return s.host.Busy() }

// Appending reports whether an append is in flight.
func (s *Scheduler) Appending() bool { return s.inFlight != nil }

// Close discards the open batch.
func (s *Scheduler) Close() error { return s.loop.Close() }

func (s *Scheduler) muted() bool { return s.appendTicks >= muteTicks }

// Receive is Step for a message, without an allocation.
func (s *Scheduler) Receive(in Message) error {
	if in.M.GetType() != raftpb.MsgPreVote { // a restarted leader sends these without leading
		s.detector.receive(replication.NodeOf(in.M.GetFrom()))
	}
	switch to := in.M.GetTo(); {
	case s.muted() || replication.NodeOf(to) != s.node:
	case s.host.Replica(in.Shard) == to:
		return s.host.Step(in.Shard, in.M)
	default:
		if s.early[in.Shard] == nil {
			s.emit(in.Shard, Addressed{to})
		}
		s.early[in.Shard] = in.M
	}
	return nil
}

func (s *Scheduler) emit(shard uint64, event any) {
	s.events = append(s.events, replication.Event{Shard: shard, Input: event})
}

func (s *Scheduler) propose(in Propose) error {
	for _, p := range in.Entries {
		if err := s.host.Propose(in.Shard, p); err != nil {
			return err
		}
	}
	if in.Confirm != 0 {
		s.host.Confirm(in.Shard, in.Confirm)
	}
	return nil
}

func (s *Scheduler) appended() error {
	done := s.inFlight
	s.events = append(s.events, s.sealed.events...)
	s.inFlight, s.sealed, s.appendTicks = nil, afterSync{}, 0
	s.Stalled.Store(false)
	return s.loop.Finish(done)
}

func (s *Scheduler) committed(shard uint64, c *actors.Committed) error {
	if len(c.Confs) > 0 {
		s.ConfChanges.Add(uint64(len(c.Confs)))
		s.open.reconfigured = append(s.open.reconfigured, shard)
	}
	if shard != persistence.MetaShard && s.Backlog.add(shard, Size(c)) {
		return s.host.Hold(shard, true)
	}
	return nil
}

func (s *Scheduler) resume(shard uint64) error {
	if s.Backlog.resume(shard) {
		return s.host.Hold(shard, false)
	}
	return nil
}

func (s *Scheduler) tick(late time.Duration) error {
	s.ticks++
	s.refresh = s.refresh || s.ticks%viewTicks == 0
	clear(s.early)
	if s.inFlight != nil {
		if s.appendTicks++; s.appendTicks == stallTicks {
			s.Stalled.Store(true)
			s.host.Logger.Warn("disk write stalled; transferring leadership where possible",
				"after", stallTicks*TickInterval)
		}
	}
	for _, shard := range s.shards {
		if s.appendTicks >= stallTicks && !s.muted() {
			s.stepDown(shard)
		}
		if deadline, ok := s.withdrawing[shard]; ok {
			if st, _ := s.host.Status(shard); !st.Leading || s.ticks > deadline {
				s.remove(shard)
			}
		}
		if err := s.resume(shard); err != nil {
			return err
		}
	}
	err := s.detector.tick(late, s.view)
	if err != nil {
		return err
	}
	return s.host.Tick()
}
