package replication

import (
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Collect adds to b what the groups have to write, and tells whether it must be made durable before the groups can go
// on: then commit it with a sync and call [Host.Persisted]. Otherwise b may as well wait for the next round.
func (h *Host) Collect(b pebbledb.Batch) (sync bool, err error) {
	h.reads.Bytes = maxReads
	if err := h.goOn(); err != nil {
		return false, err
	}
	for len(h.dirty) > 0 {
		round := h.dirty
		h.dirty = nil
		for _, g := range round {
			g.dirty = false
			if g.gone || g.paused {
				continue
			}
			needs := false
			err := h.try(g, func(g *group) error {
				if !g.node.HasReady() {
					return nil
				}
				var err error
				if needs, err = h.ready(g, b); err == nil && !needs {
					h.touch(g)
				}
				return err
			})
			if err != nil {
				return false, fmt.Errorf("shard %d: %w", g.shard, err)
			}
			if needs && !g.gone && !g.collected {
				g.collected = true
				h.synced = append(h.synced, g)
			}
		}
	}
	return len(h.synced) > 0, nil
}

// goOn lets those groups go on that had more for their shards than one round should have.
func (h *Host) goOn() error {
	later := h.later
	h.later = nil
	for _, g := range later {
		g.given = 0
		if g.gone || g.paused || g.held {
			continue
		}
		h.touch(g)
		if err := h.try(g, h.release); err != nil {
			return err
		}
	}
	return nil
}

// ready handles one Ready of a group.
func (h *Host) ready(g *group, b pebbledb.Batch) (sync bool, err error) {
	rd := g.node.Ready()
	if rd.SoftState != nil || rd.HardState != nil && rd.HardState.GetTerm() != g.term {
		h.leaderEpoch++
	}
	if rd.HardState != nil {
		g.term = rd.HardState.GetTerm()
	}
	if rd.SoftState != nil {
		g.leader = rd.SoftState.Lead
		leads := rd.SoftState.RaftState == raft.StateLeader
		if g.leading && !leads {
			h.events = append(h.events, Event{g.shard, actors.Lost{}})
		}
		if leads && !g.leading {
			g.term = g.node.BasicStatus().HardState.GetTerm()
			h.events = append(h.events, h.lead(g)) // Raft itself proposes the empty entry
			g.change = g.last + 1                  // there may be a change among what is not committed yet
		}
		if g.leading != leads {
			g.leading, g.barrier, g.beats, g.unconfirmed = leads, false, false, 0
		}
	}
	for _, r := range rd.ReadStates {
		token := binary.BigEndian.Uint64(r.RequestCtx)
		if token == g.unconfirmed {
			g.unconfirmed = 0
		}
		if g.leading {
			h.events = append(h.events, Event{g.shard, actors.Confirmed{Token: token}})
		}
	}
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			if err := h.write(g, b, m); err != nil {
				return false, err
			}
			m.Responses = h.answerPreVotes(g, m.GetResponses())
			g.responses = append(g.responses, m.GetResponses()...)
			sync = sync || len(m.GetResponses()) > 0
		case raft.LocalApplyThread:
			if err := h.deliver(g, m); err != nil {
				return false, err
			}
			// That a change is committed must not be forgotten: the replicas that left with it are deleted, and cannot vote any more.
			sync = sync || slices.ContainsFunc(m.GetEntries(), func(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryNormal })
		default:
			switch m.GetType() {
			case raftpb.MsgVote, raftpb.MsgPreVote:
				// A request says how long the log is. What is not durable of it may be gone behind a crash, and then a vote that
				// comes late was given to another log.
				g.responses = append(g.responses, m)
				sync = true
			case raftpb.MsgSnap:
				at := m.GetSnapshot().GetMetadata()
				h.events = append(h.events, Event{g.shard, ImageWanted{Replica: m.GetTo(), Index: at.GetIndex(), Term: at.GetTerm()}})
			default:
				if !g.tellsLittle(m) {
					h.post(g, g.trimProbe(m))
				}
			}
		}
	}
	g.beatAnswered = false
	return sync, nil
}

// tellsLittle tells whether an append has no entries and only tells a replica that takes entries what is committed. That, and the answer to
// it, would be half of all messages; the next entry or heartbeat tells it as well. Two kinds must leave: what follows an answer to a
// heartbeat finds out whether entries were lost, and a replica that is removed hears nothing more behind the change that does it.
func (g *group) tellsLittle(m *raftpb.Message) (little bool) {
	if m.GetType() != raftpb.MsgApp || len(m.GetEntries()) > 0 || g.beatAnswered || g.delivered < g.change {
		return false
	}
	g.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		little = little || id == m.GetTo() && p.State == tracker.StateReplicate && !p.MsgAppFlowPaused
	})
	return little
}

// trimProbe removes a large entry from a probe. Raft repeats a probe after every heartbeat, which would send the entry
// many times while it is in transit. The answer to an empty probe ends probing as well, and the entry follows once.
func (g *group) trimProbe(m *raftpb.Message) *raftpb.Message {
	if e := m.GetEntries(); len(e) == 1 && len(e[0].GetData()) > maxMessage {
		g.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if id == m.GetTo() && p.State == tracker.StateProbe {
				m.Entries = nil
			}
		})
	}
	return m
}

// post lets a message leave. What a replica asks of its leader does not: shards ask only where they lead.
func (h *Host) post(g *group, m *raftpb.Message) {
	if to := NodeOf(m.GetTo()); to != h.node && m.GetType() != raftpb.MsgProp && m.GetType() != raftpb.MsgReadIndex {
		h.out = append(h.out, Message{To: to, Shard: g.shard, M: m})
	}
}

func (h *Host) write(g *group, b pebbledb.Batch, m *raftpb.Message) error {
	if entries := m.GetEntries(); len(entries) > 0 {
		if err := g.log.Append(b, entries); err != nil {
			return err
		}
		last := entries[len(entries)-1].GetIndex()
		if g.leading {
			last = max(last, g.last) // there may be newer proposals than these
		}
		g.last = last
		g.written = entries[len(entries)-1].GetIndex()
	}
	if m.Term != nil && m.Commit != nil && m.GetTerm() != 0 {
		return g.log.SetHard(b, m.GetTerm(), m.GetVote(), m.GetCommit())
	}
	return nil
}

// deliver hands committed entries to the shard. To Raft they are applied at once, unless the shard has no room for more.
func (h *Host) deliver(g *group, m *raftpb.Message) error {
	entries := m.GetEntries()
	changes := false
	for _, e := range entries {
		g.given += len(e.GetData())
		changes = changes || e.GetType() != raftpb.EntryNormal
	}
	if changes && len(g.kept) > 0 {
		if err := h.release(g); err != nil {
			return err
		}
	}
	g.delivered = entries[len(entries)-1].GetIndex()
	c := &actors.Committed{Entries: entries}
	h.events = append(h.events, Event{g.shard, c})
	if full := g.given > maxApplying; (g.held || full) && !changes {
		if full && !g.held {
			h.later = append(h.later, g)
		}
		g.kept, g.keptTo = append(g.kept, m.GetResponses()...), g.delivered
		return nil
	}
	g.log.Applied(g.delivered) // before a change lets Raft send anything: the floor tells who needs an image
	if changes {
		if err := h.reconfigure(g, c); err != nil {
			return err
		}
	}
	for _, r := range m.GetResponses() {
		if err := step(g, r); err != nil {
			return err
		}
	}
	return nil
}

// reconfigure applies the changes among committed entries to Raft.
func (h *Host) reconfigure(g *group, c *actors.Committed) error {
	c.Confs = map[uint64]*raftpb.ConfState{}
	for _, e := range c.Entries {
		if e.GetType() == raftpb.EntryNormal {
			continue
		}
		// one that is not allowed would make Raft panic
		if _, err := persistence.NextConf(g.conf, e.GetType(), e.GetData()); err != nil {
			panic(fmt.Errorf("index %d: %w", e.GetIndex(), err))
		}
		change, err := persistence.DecodeChange(e.GetType(), e.GetData())
		if err != nil {
			return err
		}
		g.conf = g.node.ApplyConfChange(change)
		g.log.SetConf(g.conf)
		c.Confs[e.GetIndex()] = g.conf
	}
	// Raft completes a read only on a heartbeat's response, which the last voter no longer gets.
	if g.unconfirmed != 0 && len(g.conf.GetVoters()) == 1 && len(g.conf.GetVotersOutgoing()) == 0 {
		g.confirm(g.unconfirmed)
	}
	return nil
}

// release tells Raft that the shard has room for more.
func (h *Host) release(g *group) error {
	kept := g.kept
	g.kept, g.given = nil, 0
	g.log.Applied(g.keptTo)
	for _, r := range kept {
		if err := step(g, r); err != nil {
			return err
		}
	}
	return nil
}

// Persisted tells that the batch of the last Collect is durable.
func (h *Host) Persisted() error { return h.finish(h.seal()) }

// write is one group's share of a batch.
type write struct {
	group     *group
	last      uint64
	responses []*raftpb.Message // released when the batch is durable
}

// seal detaches the responses that depend on the writes collected so far.
func (h *Host) seal() []write {
	writes := make([]write, len(h.synced))
	for i, g := range h.synced {
		writes[i] = write{g, g.written, g.responses}
		g.responses, g.collected, g.appending = nil, false, true
	}
	clear(h.synced)
	h.synced = h.synced[:0]
	return writes
}

func (h *Host) finish(writes []write) error {
	for _, w := range writes {
		if w.group.gone {
			continue
		}
		if err := h.try(w.group, func(g *group) error { return h.persisted(g, w) }); err != nil {
			return err
		}
		h.touch(w.group)
	}
	return nil
}

func (h *Host) persisted(g *group, w write) error {
	g.durable, g.appending = w.last, false
	for _, r := range w.responses {
		if r.GetTo() != g.replica {
			h.post(g, r)
			g.candidacy.sent(r)
		} else if err := step(g, r); err != nil {
			return err
		}
	}
	return nil
}
