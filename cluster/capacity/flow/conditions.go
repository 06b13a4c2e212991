package flow

import (
	"encoding/binary"
	"math"
	"slices"
	"time"
)

const (
	// The queueing delay that bulk work may cause while the cluster serves calls, and otherwise. Longer queues make
	// larger entries, which cost less CPU per event.
	callDelay = 5 * time.Millisecond
	bulkDelay = 300 * time.Millisecond
	// commitRounds is how many fsyncs and round trips an event may wait for without any overload: those of its own
	// entry and of the one before, each behind a write that has already started.
	commitRounds = 4
	// A latency is the minimum of its last samples, since load only ever adds to one. Busy links are rarely pinged.
	fsyncSamples     = 5
	roundTripSamples = 30
	maxLatency       = 10 * time.Second

	// Each call earns callCredit, up to maxCredit, and a node serves calls while it has more than minCredit. So a
	// poll once per second does not slow an import.
	callCredit = 500 * time.Millisecond
	minCredit  = time.Second
	maxCredit  = 5 * time.Second

	// DebtLimit is the sealing debt, in segments, from which bulk work is rate limited. The rate starts at maxRate
	// and halves with each half segment, so it settles where sealing keeps up.
	DebtLimit = 2
	maxRate   = 1 << 30
	minRate   = 256 << 10

	reportTTL  = 3 * time.Second
	reportSize = 13
)

// Report is what the other gateways need to know about a node.
type Report struct {
	// Calls is set while the node's gateway serves latency-sensitive calls.
	Calls bool
	// Latency is an fsync plus a network round trip.
	Latency time.Duration
	// Debt is the sealing debt in segments.
	Debt float64
	// CallLatency is the tail latency of recent calls. It is 0 without any.
	CallLatency time.Duration
}

// Encode returns the wire form, which is part of the peer protocol. Later releases may append to it.
func (r Report) Encode() []byte {
	data := make([]byte, 1, reportSize)
	if r.Calls {
		data[0] = 1
	}
	data = appendLatency(data, r.Latency)
	data = binary.BigEndian.AppendUint32(data, uint32(min(math.Round(r.Debt*1000), math.MaxUint32)))
	return appendLatency(data, r.CallLatency)
}

func appendLatency(data []byte, d time.Duration) []byte {
	return binary.BigEndian.AppendUint32(data, uint32(min(d, maxLatency).Microseconds()))
}

func decodeLatency(data []byte) time.Duration {
	return min(time.Duration(binary.BigEndian.Uint32(data))*time.Microsecond, maxLatency)
}

// DecodeReport reads what [Report.Encode] wrote.
func DecodeReport(data []byte) (r Report, ok bool) {
	if len(data) < reportSize {
		return r, false
	}
	r.Calls = data[0]&1 != 0
	r.Latency = decodeLatency(data[1:])
	r.Debt = float64(binary.BigEndian.Uint32(data[5:])) / 1000
	r.CallLatency = decodeLatency(data[9:])
	return r, true
}

type peerReport struct {
	Report
	at time.Time
}

type conditions struct {
	local              Report
	credit             time.Time // when it runs out
	fsyncs, roundTrips samples
	peers              map[uint64]peerReport
}

type samples []time.Duration

// minimum adds a sample and returns the least of the last n.
func (s *samples) minimum(sample time.Duration, n int) time.Duration {
	*s = append((*s)[max(0, len(*s)+1-n):], sample)
	return slices.Min(*s)
}

// Call records a latency-sensitive call at this gateway.
func (c *Controller) Call(now time.Time) {
	c.mu.Lock()
	s := &c.conditions
	credit := min(max(s.credit.Sub(now), 0)+callCredit, maxCredit)
	s.credit = now.Add(credit)
	c.calls.arrived = now
	if s.local.Calls || credit <= minCredit {
		c.mu.Unlock()
		return
	}
	s.local.Calls = true
	c.announceAndUnlock(now)
}

// Sample records this node's latencies and sealing debt. It must be called every second.
func (c *Controller) Sample(now time.Time, fsync, roundTrip time.Duration, debt float64) {
	c.mu.Lock()
	s := &c.conditions
	latency := s.fsyncs.minimum(fsync, fsyncSamples) + s.roundTrips.minimum(roundTrip, roundTripSamples)
	s.local = Report{Calls: s.credit.Sub(now) > minCredit, Latency: latency, Debt: debt, CallLatency: s.local.CallLatency}
	if now.Sub(c.calls.since) >= callSilence {
		c.endInterval(now)
	}
	c.announceAndUnlock(now)
}

// Observe records the report of another node.
func (c *Controller) Observe(now time.Time, node uint64, r Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conditions.peers[node] = peerReport{r, now}
	c.retarget(now)
}

func (c *Controller) announceAndUnlock(now time.Time) {
	c.retarget(now)
	local := c.conditions.local
	c.mu.Unlock()
	if c.Announce != nil {
		c.Announce(local)
	}
}

// retarget combines all reports, since any stream may reach any node. Gateways then aim for the same latency, and none
// crowds the others out.
func (c *Controller) retarget(now time.Time) {
	all := c.conditions.local
	for node, r := range c.conditions.peers {
		if now.Sub(r.at) > reportTTL {
			delete(c.conditions.peers, node)
			continue
		}
		all = Report{all.Calls || r.Calls, max(all.Latency, r.Latency), max(all.Debt, r.Debt),
			max(all.CallLatency, r.CallLatency)}
	}
	c.commit = commitRounds * all.Latency
	target, callLatency := c.commit+bulkDelay, time.Duration(0)
	if all.Calls {
		target, callLatency = c.commit+callDelay, all.CallLatency
	}
	c.callLatency.Store(int64(callLatency))
	if target < c.target { // the first calls should not wait for the feedback
		c.window = max(minWindow, c.window*float64(target)/float64(c.target))
	}
	c.target, c.rate = target, math.Inf(1)
	if all.Debt >= DebtLimit {
		c.rate = max(minRate, maxRate*math.Exp2(2*(DebtLimit-all.Debt)))
	}
}
