// Package linkhealth finds the bad links between live nodes, and the nodes that should not lead because of them.
//
// Invariant: a node that is silent for everyone has no bad link, and nodes with the same reports choose the same nodes.
package linkhealth

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// Interval is how often a driver calls [Monitor.Tick].
	Interval = 250 * time.Millisecond
	// A node is alive for aliveFor after each of its reports, and the report counts for reportTTL.
	aliveFor, reportTTL = time.Second, 3 * time.Second
	// A tick that is lateTick late shows CPU contention, for busyFor.
	lateTick, busyFor = 100 * time.Millisecond, 5 * time.Second
)

// padding exceeds a jumbo frame.
var padding = make([]byte, 10<<10)

// Peer is what the transport knows of the link to a member.
type Peer struct {
	Node   uint64
	Linked bool
	// Retransmits counts the packets that the kernel has sent again on the current connection.
	Retransmits uint64
}

// Self is what a node reports about itself.
type Self struct {
	// Unfit says that it cannot lead, for a reason other than its links.
	Unfit bool
	// Overloaded says that it refuses calls for lack of capacity.
	Overloaded bool
	// DelayMillis becomes its entry in [View.DelayMillis].
	DelayMillis []uint32
}

// Message is a probe to send.
type Message struct {
	To    uint64
	Probe *peerv1.LinkProbe
}

// Monitor is safe for concurrent use. All times are monotonic.
type Monitor struct {
	mu               sync.Mutex
	own              *peerv1.LinkReport
	links            map[uint64]*link
	lastTick, lateAt time.Time
}

// New returns the monitor of a node in one of its boot epochs.
func New(node, epoch uint64) *Monitor {
	return &Monitor{own: &peerv1.LinkReport{Node: node, Epoch: epoch}, links: map[uint64]*link{}}
}

// Tick takes the other members, and returns their probes.
func (m *Monitor) Tick(now time.Time, peers []Peer, self Self) (probes []Message) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.lastTick.IsZero() && now.Sub(m.lastTick) > Interval+lateTick {
		m.lateAt = now
	}
	m.lastTick = now
	m.own = &peerv1.LinkReport{Node: m.own.Node, Epoch: m.own.Epoch, Seq: m.own.Seq + 1, Unfit: self.Unfit,
		Busy: now.Sub(m.lateAt) < busyFor, Overloaded: self.Overloaded, DelayMillis: self.DelayMillis}
	members := make(map[uint64]*link, len(peers))
	for _, p := range peers {
		l := cmp.Or(m.links[p.Node], &link{began: now})
		members[p.Node] = l
		probe := l.tick(now, p, m.own)
		if probe != nil {
			probes = append(probes, Message{p.Node, probe})
		}
		if l.bad {
			m.own.Bad = append(m.own.Bad, &peerv1.BadLink{Node: p.Node, Lossy: l.isLossy(now)})
		}
	}
	m.links = members
	reports := m.reports(now)
	for _, p := range probes {
		p.Probe.Reports = reports
	}
	return probes
}

// Receive takes a probe or an echo. It returns the echo to send, or nil.
func (m *Monitor) Receive(now time.Time, from uint64, p *peerv1.LinkProbe) *peerv1.LinkProbe {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range p.Reports {
		if l := m.links[r.GetNode()]; l != nil {
			l.noteReport(now, r)
		}
	}
	l := m.links[from]
	if l != nil {
		l.noteMessage(now, p)
	}
	if p.Echo {
		return nil
	}
	return &peerv1.LinkProbe{Seq: p.Seq, Echo: true}
}

// View returns the bad links as far as this node knows them.
func (m *Monitor) View(now time.Time) View {
	m.mu.Lock()
	defer m.mu.Unlock()
	return viewOf(m.reports(now))
}

// Stalled reports whether large messages have stopped passing to or from a node, even if it is connected.
func (m *Monitor) Stalled(now time.Time, node uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.links[node]
	return l != nil && l.isStalled(now)
}

// reports returns the recent ones, in order of their nodes.
func (m *Monitor) reports(now time.Time) []*peerv1.LinkReport {
	recent := map[uint64]*peerv1.LinkReport{m.own.Node: m.own}
	for node, l := range m.links {
		if now.Sub(l.heard) < reportTTL {
			recent[node] = l.report
		}
	}
	return slices.SortedFunc(maps.Values(recent), func(a, b *peerv1.LinkReport) int {
		return cmp.Compare(a.Node, b.Node)
	})
}
