package multiraft

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/replication"
)

// The failure detector's times, in ticks. See docs/adr/0014.
const (
	minSilence = 7
	maxSilence = 20
	// delayFactor times the longest recent delay is tolerated.
	delayFactor = 3
	// A delay of more than maxDelay was an outage, which says nothing about the load.
	maxDelay = 2 * maxSilence
	// The remembered delay shrinks by one tick in each forgetTicks.
	forgetTicks = 100
)

type peerState uint8

const (
	// idle peers lead no local group, or refused a connection. Their silence means nothing.
	idle peerState = iota
	responsive
	// overdue peers have missed a heartbeat.
	overdue
	// suspected peers have been silent for too long. Their groups hold elections.
	suspected
	// replaced peers have lost an election while suspected, so a quorum agrees that they have failed.
	replaced
)

type peer struct {
	node    uint64
	state   peerState
	silence int      // ticks since its last message
	shards  []uint64 // that it led when it became suspected
}

// detector finds failed leaders by node instead of by group. Its timeout is shorter than Raft's while messages and
// ticks are punctual, and grows with their delays, so that CPU contention does not cause elections.
type detector struct {
	host  *replication.Host
	peers []*peer
	delay int // the longest recent one, in ticks
	calm  int // ticks since delay changed
}

func (d *detector) peer(node uint64) *peer {
	for _, p := range d.peers {
		if p.node == node {
			return p
		}
	}
	p := &peer{node: node}
	d.peers = append(d.peers, p)
	return p
}

func (d *detector) set(p *peer, state peerState) {
	p.state = state
	d.host.HoldElections(p.node, state == overdue)
}

func (d *detector) timeout() int { return min(max(minSilence, delayFactor*(d.delay+1)), maxSilence) }

func (d *detector) observeDelay(ticks int) {
	if ticks < d.delay || ticks > maxDelay {
		return
	}
	d.delay = min(ticks, maxSilence/delayFactor)
	d.calm = 0
}

// receive notes a message from a node.
func (d *detector) receive(node uint64) {
	p := d.peer(node)
	if p.state != responsive {
		if p.state != idle {
			d.observeDelay(p.silence - replication.HeartbeatTicks)
		}
		d.set(p, responsive)
	}
	p.silence = 0
}

// refused replaces a node's leaders at once, because its process has ended.
func (d *detector) refused(node uint64) error {
	d.set(d.peer(node), idle)
	_, err := d.host.ReplaceLeader(node)
	return err
}

func (d *detector) tick(late time.Duration, view *View) error {
	d.calm++
	if d.calm >= forgetTicks {
		d.delay = max(0, d.delay-1)
		d.calm = 0
	}
	d.observeDelay(int(late / TickInterval))
	for _, p := range d.peers {
		p.silence++
		err := d.advance(p, view)
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *detector) advance(p *peer, view *View) (err error) {
	switch {
	case p.state == responsive && p.silence > replication.HeartbeatTicks && view.follows(p.node):
		d.set(p, overdue)
	case p.state == responsive && p.silence > replication.HeartbeatTicks:
		d.set(p, idle)
	case p.state == overdue && p.silence >= d.timeout():
		d.set(p, suspected)
		p.shards, err = d.host.ReplaceLeader(p.node)
	}
	return err
}

// newlyReplaced returns the suspected nodes that have lost an election since the last call.
func (d *detector) newlyReplaced(view *View) (nodes []uint64) {
	for _, p := range d.peers {
		ledElsewhere := func(shard uint64) bool {
			leader, known := view.Leaders[shard]
			return known && replication.NodeOf(leader.Replica) != p.node
		}
		if p.state == suspected && slices.ContainsFunc(p.shards, ledElsewhere) {
			d.set(p, replaced)
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}
