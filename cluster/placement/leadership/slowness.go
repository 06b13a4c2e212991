package leadership

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

// Cause is where a node has measured a delay.
type Cause int

const (
	// Write is a synced write of the journal.
	Write Cause = iota
	// Pause is the lateness of the Raft loop's timer.
	Pause
	causes
)

// See docs/adr/0043.
const (
	sampleTime = time.Second
	// reportTime is how long peers may take to report a delay that they shared with this node.
	reportTime = 1500 * time.Millisecond
	// Delays below minDelay are not lost time.
	minDelay = 75 * time.Millisecond
	// A node that uses busyShare of its CPUs causes delays of up to busyDelay itself, as any other would with its load.
	busyShare, busyDelay = 0.75, 500 * time.Millisecond
	// A delay is recurring if that many samples have reached it.
	recurrences = 3
	// A node becomes slow at slowFactor times its peers' delays, and stays so at stillSlowFactor.
	slowFactor, stillSlowFactor = 4, 2
	// Each relapse within relapseTime of a recovery doubles the time until the next recovery.
	relapseTime, maxRelapses = 10 * time.Minute, 5

	historyTime = 6 * time.Minute
)

// horizon is one way to be slow: that many samples within the window have each lost minLost.
type horizon struct {
	samples                   int
	window, minLost, recovery time.Duration
}

// horizons find constant slowness, and rarer but longer delays. Their order is part of the peer protocol.
var horizons = [...]horizon{
	{samples: 6, window: 30 * time.Second, minLost: 200 * time.Millisecond, recovery: 15 * time.Second},
	{samples: 10, window: historyTime / 2, minLost: 500 * time.Millisecond, recovery: time.Minute},
}

// Peer is the recent report of another member, and zero without one.
type Peer struct {
	// Fit says that it may lead.
	Fit bool
	// DelayMillis is the result of its [Slowness.Tick].
	DelayMillis []uint32
}

// sample sums up the delays of about one second.
type sample struct {
	end           time.Time
	cause         Cause
	longest, lost time.Duration
}

// Slowness decides whether a node is much slower than its peers. It is safe for concurrent use.
type Slowness struct {
	mu sync.Mutex

	// The current sample, with the time and the busy time at its start.
	longest, lost [causes]time.Duration
	began         time.Time
	busy          time.Duration

	history     []sample
	delayMillis []uint32

	problem  string
	horizon  int       // that found the problem
	until    time.Time // when it ends, or ended
	relapses int
}

// Note records a delay.
func (s *Slowness) Note(cause Cause, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest[cause] = max(s.longest[cause], delay)
	if delay >= minDelay {
		s.lost[cause] += delay
	}
}

// Problem returns how the node is slow, or "".
func (s *Slowness) Problem() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.problem
}

// Tick must run several times per second. It takes the process's total CPU time divided by its CPUs, and all other
// members. It returns the node's recurring delay for each horizon.
func (s *Slowness) Tick(now time.Time, busy time.Duration, peers []Peer) (delayMillis []uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.began) >= sampleTime {
		s.endSample(now, busy)
		s.delayMillis = s.recurring(now)
	}
	if s.problem == "" {
		s.detect(now, peers)
	} else {
		s.review(now, peers)
	}
	return s.delayMillis
}

func (s *Slowness) endSample(now time.Time, busy time.Duration) {
	next := sample{end: now, longest: slices.Max(s.longest[:]), lost: slices.Max(s.lost[:])}
	if 2*s.lost[Pause] >= s.lost[Write] { // a pause also delays the write in flight
		next.cause = Pause
	}
	saturated := float64(busy-s.busy) >= busyShare*float64(now.Sub(s.began))
	if saturated && next.longest < busyDelay {
		next.lost = 0
	}
	s.history = append(s.since(now.Add(-historyTime)), next)
	if next.longest >= 2*sampleTime { // it counts only twice, because one outage is no pattern
		s.history = append(s.history, next)
	}
	s.began, s.busy = now, busy
	clear(s.longest[:])
	clear(s.lost[:])
}

func (s *Slowness) since(start time.Time) []sample {
	i, _ := slices.BinarySearchFunc(s.history, start, func(x sample, t time.Time) int { return x.end.Compare(t) })
	return s.history[i:]
}

// recurring looks twice as far back as a node does for itself, so that chance rarely singles out one of equal nodes.
func (s *Slowness) recurring(now time.Time) (delayMillis []uint32) {
	for _, h := range horizons {
		millis := make([]uint32, recurrences)
		for _, x := range s.since(now.Add(-2 * h.window)) {
			millis = append(millis, uint32(x.longest.Milliseconds()))
		}
		slices.Sort(millis)
		delayMillis = append(delayMillis, millis[len(millis)-recurrences])
	}
	return delayMillis
}

// detect requires a majority of the members to be faster, because only a majority can commit without this node.
func (s *Slowness) detect(now time.Time, peers []Peer) {
	majority := (len(peers)+1)/2 + 1
	for i, h := range horizons {
		usual, known := usualDelay(peers, i, majority)
		evidence := s.evidence(now, h, slowFactor*usual)
		evidence = slices.DeleteFunc(evidence, func(x sample) bool { return x.end.Before(s.until) })
		if !known || len(evidence) < h.samples {
			continue
		}
		last := evidence[len(evidence)-1]
		if now.Sub(last.end) >= h.recovery {
			continue
		}
		s.relapses = min(s.relapses+1, maxRelapses)
		if now.Sub(s.until) >= relapseTime {
			s.relapses = 0
		}
		s.problem, s.horizon = describe(last, usual), i
		s.until = last.end.Add(h.recovery << s.relapses)
		return
	}
}

// review requires only one faster peer, so that a second slow node does not bring this one's leaderships back.
func (s *Slowness) review(now time.Time, peers []Peer) {
	h := horizons[s.horizon]
	usual, known := usualDelay(peers, s.horizon, 1)
	evidence := s.evidence(now, h, stillSlowFactor*usual)
	if known && len(evidence) >= h.samples/2 {
		s.until = evidence[len(evidence)-1].end.Add(h.recovery << s.relapses)
	}
	if now.After(s.until) {
		s.problem = ""
	}
}

// evidence returns the samples that count for a horizon and reach a delay.
func (s *Slowness) evidence(now time.Time, h horizon, delay time.Duration) (slow []sample) {
	for _, x := range s.since(now.Add(-h.window)) {
		if x.lost >= h.minLost && x.longest >= delay && now.Sub(x.end) >= reportTime {
			slow = append(slow, x)
		}
	}
	return slow
}

// usualDelay returns the least delay that n peers stay within, of which one may lead.
func usualDelay(peers []Peer, horizon, n int) (delay time.Duration, known bool) {
	var all, fit []uint32
	for _, p := range peers {
		if horizon >= len(p.DelayMillis) {
			continue
		}
		all = append(all, p.DelayMillis[horizon])
		if p.Fit {
			fit = append(fit, p.DelayMillis[horizon])
		}
	}
	if len(all) < n || len(fit) == 0 {
		return 0, false
	}
	slices.Sort(all)
	return time.Duration(max(all[n-1], slices.Min(fit), 1)) * time.Millisecond, true
}

func describe(x sample, usual time.Duration) string {
	symptom := "its disk writes take"
	switch {
	case x.cause == Pause:
		symptom = "it pauses or waits for a CPU for"
	case x.longest < minDelay+multiraft.TickInterval: // the timer can miss a pause this short
		symptom = "a slow disk or a throttled CPU makes its writes take"
	}
	return fmt.Sprintf(slowPrefix+" (%s %v, against %v on its peers)", symptom, x.longest.Round(10*time.Millisecond),
		usual)
}

// Reasons for which a node is degraded. Peers interpret them with [IsSlow], so they are part of the protocol.
const (
	DiskStalled = "its disk has stalled"
	slowPrefix  = "it is slow"
)

// IsSlow reports whether a node that is degraded for this reason delays every quorum that needs it.
func IsSlow(reason string) bool {
	return reason == DiskStalled || strings.HasPrefix(reason, slowPrefix)
}
