package linkhealth

import (
	"cmp"
	"slices"
	"time"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// Each probe changes the score of its link. A link is bad from badScore on, until its score is 0 again.
const (
	// The lower scores apply while either node is short of CPU time.
	failedScore, busyFailedScore = 1.0, 0.25
	// A probe is delayed if it was late while the kernel retransmitted lost packets. An overload causes both.
	delayedScore, busyDelayedScore = 4.0, 2.0

	passedScore = -0.25
	badScore    = 12.0
	// Each relapse within relapseTime adds badScore to the score from which the link has to recover.
	maxRelapses = 2
	relapseTime = 10 * time.Minute
)

const (
	probeTimeout = 1500 * time.Millisecond
	// minDelay is below the time that TCP takes to repair a loss on a quiet connection.
	minDelay = 100 * time.Millisecond
	// retransmitTime is how long a retransmission may explain a delay. It explains only one, because every probe is
	// late while the queues are long.
	retransmitTime = 2 * time.Second
	largeInterval  = 2 * time.Second
	// A link is stalled if one direction has carried no large probe for stallTime.
	stallTime = 5 * time.Second
	// maxLateLarge bounds the large probes whose echo still counts after their timeout.
	maxLateLarge = 16
	// reconnectTime is what a node that has returned may take to reach every other.
	reconnectTime = 3 * time.Second
)

type sentProbe struct {
	seq   uint64
	at    time.Time
	large bool
}

// link is the evidence on the link to one node.
type link struct {
	// report is the node's latest one, or nil. It arrived at heard, and the first after a silence at returned.
	report          *peerv1.LinkReport
	heard, returned time.Time

	// busy says that either node is short of CPU time, and overloaded that either refuses calls.
	busy, overloaded bool
	wasLinked        bool
	waiting          []sentProbe
	// Large probes were last echoed at largePassed, and received at largeHeard. The evidence starts at began.
	began, largePassed, largeHeard time.Time
	largeSeqs                      []uint64
	// fastest is the recent minimum of the round trips.
	fastest time.Duration

	// sampled is the latest count of retransmissions, and counted the part that has lasted for two ticks.
	sampled, counted uint64
	// retransmitted is when this node learnt of the latest retransmission in either direction.
	retransmitted time.Time

	score              float64
	bad                bool
	relapses           int
	recovered, delayed time.Time
}

func (l *link) noteReport(now time.Time, r *peerv1.LinkReport) {
	if cmp.Or(cmp.Compare(r.Epoch, l.report.GetEpoch()), cmp.Compare(r.Seq, l.report.GetSeq())) <= 0 {
		return
	}
	if r.Epoch != l.report.GetEpoch() {
		*l = link{began: now, sampled: l.sampled, counted: l.counted}
	}
	if now.Sub(l.heard) >= reportTTL {
		l.returned = now
	}
	l.report, l.heard = r, now
}

// tick returns the next probe without its reports, or nil.
func (l *link) tick(now time.Time, p Peer, own *peerv1.LinkReport) *peerv1.LinkProbe {
	retransmitting := l.countRetransmits(p.Retransmits)
	if retransmitting {
		l.retransmitted = now
	}
	l.busy = own.Busy || l.report.GetBusy()
	l.overloaded = own.Overloaded || l.report.GetOverloaded()
	for len(l.waiting) > 0 && now.Sub(l.waiting[0].at) >= probeTimeout {
		l.waiting = l.waiting[1:]
		l.fail(now)
	}
	wasLinked := l.wasLinked
	l.wasLinked = p.Linked
	if !p.Linked {
		l.fail(now)
		return nil
	}
	// A large probe may stall its connection, so the first one is small and delivers the reports.
	large := wasLinked && now.Sub(l.largePassed) >= largeInterval &&
		!slices.ContainsFunc(l.waiting, func(p sentProbe) bool { return p.large })
	l.waiting = append(l.waiting, sentProbe{own.Seq, now, large})
	probe := &peerv1.LinkProbe{Seq: own.Seq, Retransmitting: retransmitting}
	if large {
		probe.Padding = padding
		l.largeSeqs = append(l.largeSeqs[max(0, len(l.largeSeqs)+1-maxLateLarge):], own.Seq)
	}
	return probe
}

// countRetransmits reports whether there are new ones. It waits for a second sample, because the kernel counts a
// needless retransmission until the receiver has reported the duplicate.
func (l *link) countRetransmits(sample uint64) bool {
	before := l.counted
	l.counted = min(sample, l.sampled)
	l.sampled = sample
	return l.counted > before
}

func (l *link) isLossy(now time.Time) bool { return l.wasLinked && now.Sub(l.delayed) < time.Minute }

// isStalled needs no reports, because a node that loses large packets hardly receives any.
func (l *link) isStalled(now time.Time) bool {
	return now.Sub(l.began) >= stallTime && max(now.Sub(l.largePassed), now.Sub(l.largeHeard)) >= stallTime
}

// fail counts a probe without an echo, if the node is alive.
func (l *link) fail(now time.Time) {
	if now.Sub(l.heard) < aliveFor && now.Sub(l.returned) >= reconnectTime {
		l.add(now, l.pick(failedScore, busyFailedScore))
	}
}

func (l *link) noteMessage(now time.Time, p *peerv1.LinkProbe) {
	if p.Retransmitting {
		l.retransmitted = now
	}
	if len(p.Padding) > 0 {
		l.largeHeard = now
	}
	if p.Echo && slices.Contains(l.largeSeqs, p.Seq) {
		l.largePassed = now
	}
	i := slices.IndexFunc(l.waiting, func(sent sentProbe) bool { return sent.seq == p.Seq })
	if !p.Echo || i < 0 {
		return
	}
	sent := l.waiting[i]
	l.waiting = slices.Delete(l.waiting, i, i+1)
	roundTrip := now.Sub(sent.at)
	l.fastest = min(roundTrip, cmp.Or(l.fastest, roundTrip)+time.Millisecond) // it follows a longer route slowly
	lostPackets := l.retransmitted.After(l.delayed) && now.Sub(l.retransmitted) < retransmitTime
	if lostPackets && !l.overloaded && roundTrip > 2*l.fastest+minDelay {
		l.delayed = now
		l.add(now, l.pick(delayedScore, busyDelayedScore))
		return
	}
	l.add(now, passedScore)
}

func (l *link) pick(usual, busy float64) float64 {
	if l.busy || l.overloaded {
		return busy
	}
	return usual
}

func (l *link) add(now time.Time, score float64) {
	l.score = max(0, l.score+score)
	switch {
	case l.bad && l.score == 0:
		l.bad, l.recovered = false, now
	case l.bad:
		l.score = min(l.score, l.maxScore())
	case l.score >= badScore:
		l.relapses = min(l.relapses+1, maxRelapses)
		if now.Sub(l.recovered) >= relapseTime {
			l.relapses = 0
		}
		l.bad, l.score = true, l.maxScore()
	}
}

func (l *link) maxScore() float64 { return badScore * float64(1+l.relapses) }
