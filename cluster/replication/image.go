package replication

import (
	"fmt"

	"go.etcd.io/raft/v3"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
)

// ImageWanted tells that a replica lacks what Raft no longer sends. It needs an image of the shard as of Index, whose entry is of
// Term, or later: one made behind the entries that were told of before this event. Until [Host.ImageSent]
// nothing more is sent to it, so whoever drives the host must call that in any case, also when nobody answers.
type ImageWanted struct{ Replica, Index, Term uint64 }

// ImageSent tells what became of an image: whether it was installed. If not, it is asked for again, at the replica's next sign
// of life.
func (h *Host) ImageSent(shard, replica uint64, ok bool) {
	g := h.at(shard)
	if g == nil || !g.leading {
		return
	}
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	g.node.ReportSnapshot(replica, status)
	h.touch(g)
}

// MayInstall tells whether an image of a shard up to an index, whose entry is of term, may take the place of what is here: it
// may not where this node leads, has as much committed, or has that very entry and with it perhaps some behind it that it has
// answered for; nor while the group is paused, for then another one is on its way in.
func (h *Host) MayInstall(shard, index, term uint64) bool {
	g := h.at(shard)
	return g != nil && !g.leading && g.node.BasicStatus().GetCommit() < index && !g.log.Has(index, term)
}

// Vote is the term of a shard's replica and whom it voted for in it: what an image must not take back.
func (h *Host) Vote(shard uint64) (term, vote uint64) {
	if g := h.groups[shard]; g != nil {
		st := g.node.BasicStatus()
		return st.GetTerm(), st.GetVote()
	}
	return 0, 0
}

// pause stops a group: it writes, hears and says nothing.
func (h *Host) pause(shard uint64) error {
	g := h.groups[shard]
	if g == nil {
		return nil
	}
	if len(g.responses) > 0 {
		return fmt.Errorf("shard %d: paused in the middle of a round", shard)
	}
	g.paused = true
	return nil
}

// Resume lets a paused group go on as if nothing had been.
func (h *Host) Resume(shard uint64) {
	if g := h.groups[shard]; g != nil && g.paused {
		g.paused = false
		h.later = append(h.later, g)
		h.touch(g)
	}
}

// Reopen begins the group of a shard anew from what is on disk, as after a restart. applied is that of the shard's new machine.
// The events behind Restarted are for it.
func (h *Host) Reopen(shard, replica uint64, log *persistence.Log, applied uint64) error {
	g := h.groups[shard]
	if g == nil {
		g = &group{shard: shard}
	} else if len(g.responses) > 0 {
		return fmt.Errorf("shard %d: reopened in the middle of a round", shard)
	}
	lost := g.leading
	if err := h.open(g, replica, log, applied); err != nil {
		return err
	}
	if h.groups[shard] == nil {
		h.groups[shard] = g
		h.order = append(h.order, g)
	}
	if lost {
		h.events = append(h.events, Event{shard, actors.Lost{}})
	}
	h.events = append(h.events, Event{shard, Restarted{Delivered: applied}})
	h.touch(g)
	return nil
}

// Pause stops the group of a shard, with all that it wrote so far durable, so that its keys may be replaced. An image is
// installed in this order, none of which may overlap a round:
//
//	Host.MayInstall     else the replica, if it is the right one, needs the image no more: the sender is told that all is well
//	Loop.Pause
//	                    the shard's machine is dropped: no checkpoint of it may be written from here on
//	Host.Vote           for Incoming.Install
//	Incoming.Install    if it fails and left the shard as it was, Host.Resume and Host.Restart for a new machine
//	Store.OpenIndex     and Store.OpenLog, and of the index the machine
//	Host.Reopen         the machine begins behind Restarted
//
// While an image is received the group goes on, and may catch up in other ways: MayInstall is asked when all is there.
func (l *Loop) Pause(shard uint64) error {
	if err := l.flush(); err != nil {
		return err
	}
	return l.host.pause(shard)
}

// flush makes durable what waits in the batch for what must be.
func (l *Loop) flush() error {
	if l.batch.Empty() {
		return nil
	}
	return l.commit()
}
