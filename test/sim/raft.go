package sim

import (
	"errors"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/persistence"
)

// fatallyRefused scales the chance of a refused proposal where the refusal stops the node.
const fatallyRefused = 0.2

func (n *node) toRaft(inputs ...any) {
	if n.work = append(n.work, inputs...); len(inputs) > 0 {
		n.raftTask.wake()
	}
}

// runRaft is one pass of the Raft loop.
func (n *node) runRaft() {
	w, inputs := n.world, n.work
	n.work = nil
	for _, in := range inputs {
		if n.stepRaft(in); !n.alive {
			return
		}
	}
	fx, err := n.raft.Flush()
	if err != nil {
		w.fail("n%d stops: %v", n.self, err)
		return
	}
	if fx.View != nil {
		n.dir.SetGroups(fx.View)
	}
	if len(fx.Messages) > 0 {
		n.send(fx.Messages)
	}
	for _, node := range fx.Replaced {
		w.count("silent leader replaced")
		if x := n.wires[node]; x != nil {
			x.lose()
		}
	}
	for _, e := range fx.Events {
		n.observe(e)
	}
	n.replicas.Deliver(fx.Events)
	if fx.Append != nil {
		delay := w.syncDelays[n.id] + w.between(100*time.Microsecond, w.slowestSync())
		n.after(delay, func() { n.runAppend(fx.Append) })
	}
	if n.raft.Busy() {
		n.raftTask.wake()
	}
}

// stepRaft surrounds a step with faults and checks.
func (n *node) stepRaft(input any) {
	w, mayStop := n.world, false
	switch in := input.(type) {
	case multiraft.Propose:
		w.trace("n%d s%d proposes %d, confirm %d", n.self, in.Shard, len(in.Entries), in.Confirm)
		mayStop = n.refuseSome(in.Entries)
	case multiraft.Message:
		w.cluster.answers(in.Shard, in.M)
		if w.ambush && in.M.GetType() == raftpb.MsgVote {
			w.springs(n) // a vote must not leave before it is durable
		}
	case multiraft.Installed:
		n.checkInstalled(in)
	}
	switch err := n.raft.Step(input); {
	case err != nil && mayStop:
		w.count("node stops for a refused proposal")
		synctest.Wait()
		w.crash(n, n.disk.Crash(w.rnd.Uint64(), 1))
	case err != nil:
		w.fail("n%d: %T: %v", n.self, input, err)
	}
	if in, ok := input.(multiraft.Open); ok && w.cluster != nil {
		w.trace("n%d s%d opens replica %s at %d", n.self, in.Shard, name(in.Replica), in.Applied)
		n.remembers(in.Shard)
		if _, half, ok := n.replicas.Table().Parent(in.Shard); ok && in.Applied != 0 && in.Applied < half.Index {
			w.fail("n%d s%d opens at index %d, before its split at %d", n.self, in.Shard, in.Applied, half.Index)
		}
	}
}

// refuseSome makes Raft drop some proposals. It reports whether one whose sends have left may be affected.
func (n *node) refuseSome(proposals []actors.Proposal) (fatal bool) {
	w := n.world
	for i, p := range proposals {
		if !w.healed && w.chance(w.o.Faults.Refused) && (!p.Sent || w.chance(fatallyRefused)) {
			w.count("proposal refused")
			proposals[i].Index += 1 << 40
			n.refused = true
		}
		fatal = fatal || n.refused && p.Sent
	}
	return fatal
}

func (n *node) checkInstalled(in multiraft.Installed) {
	if in.Err != nil {
		return
	}
	n.world.report.Images++
	term, vote := n.host.Vote(in.Shard)
	if term < in.HardTerm || term == in.HardTerm && in.HardVote != 0 && vote != in.HardVote {
		n.world.fail("n%d s%d: a Raft snapshot changed term %d and vote %s to %d and %s", n.self, in.Shard,
			in.HardTerm, name(in.HardVote), term, name(vote))
	}
}

// runAppend stands for the append worker.
func (n *node) runAppend(a *replication.Append) {
	n.world.trace("n%d syncs", n.self)
	if err := n.sync(a); err != nil {
		n.world.stops(n, err)
	} else if !n.world.dies(n) {
		n.toRaft(multiraft.Appended{})
	}
}

// sync returns as an error what would end the process in production.
func (n *node) sync(a *replication.Append) (err error) {
	defer func() {
		if p := recover(); p != nil {
			what, ok := p.(stored)
			if !ok {
				n.broken = true
				panic(p)
			}
			err = errors.New(string(what))
		}
	}()
	n.world.rounds = true
	defer func() { n.world.rounds = false }()
	return a.Commit()
}

func (n *node) observe(e replication.Event) {
	in, ok := e.Input.(*actors.Committed)
	if !ok {
		n.world.trace("n%d s%d %T", n.self, e.Shard, e.Input)
		return
	}
	if n.world.cluster != nil {
		for _, committed := range in.Entries {
			n.world.takes(n, e.Shard, committed)
		}
		n.reconfigured(e.Shard, in.Entries)
	}
	if e.Shard != persistence.MetaShard {
		for _, committed := range in.Entries {
			n.world.commit(e.Shard, committed)
		}
	}
	last := in.Entries[len(in.Entries)-1]
	n.world.trace("n%d s%d committed %d of term %d, %d bytes", n.self, e.Shard, last.GetIndex(), last.GetTerm(),
		len(last.GetData()))
}
