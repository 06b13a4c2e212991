package driver

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/defaults"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/ledger"
)

// tally collects the outcomes of a run: in total, per interval and per phase.
type tally struct {
	sent          atomic.Uint64
	sentPaced     atomic.Uint64
	pressure      pressure
	readsPerEvent float64
	plan          plan
	begin, from   time.Time // of the run and of the measurement

	mu            sync.Mutex
	events, reads series
	refused       uint64
	duplicates    uint64
	refusals      map[string]uint64
	firstRefusal  string
	failedReads   map[string]uint64 // nil without reads
	mostLate      time.Duration
	covered       time.Time   // how far the schedule has been carried out
	spans         []spanTally // nil without a profile
	timeline      []Interval
	flushed       float64 // the end of the last interval, in seconds
	recentErrors  uint64
	stopped       time.Time // when sending ended
	unsent        uint64
}

// spanTally counts events by when they were acknowledged, and their latency by when they were due. A backlog therefore
// lowers the rate and raises the latency of the phase that caused it.
type spanTally struct {
	acknowledged uint64
	latency      *hdrhistogram.Histogram
}

func newTally(o Options) *tally {
	t := &tally{plan: newPlan(o), events: newSeries(), refusals: map[string]uint64{}}
	t.pressure.delays = newHistogram()
	if o.Reads > 0 {
		t.readsPerEvent = newMix[any](o).perEvent
		t.reads, t.failedReads = newSeries(), map[string]uint64{}
	}
	if len(o.Profile.phases) > 0 {
		for range t.plan {
			t.spans = append(t.spans, spanTally{latency: newHistogram()})
		}
	}
	return t
}

// await waits until a batch is due, and records how late it is.
func (t *tally) await(ctx context.Context, at slot, events int) error {
	if !retry.Sleep(ctx, time.Until(at.due)) || at.unpaced {
		return ctx.Err()
	}
	t.cover(at.next)
	t.pressure.handOver(at.due, events)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mostLate = max(t.mostLate, time.Since(at.due))
	return nil
}

// stop ends the sending, when a number of paced events have been due. Unsent events take their reads with them.
func (t *tally) stop(due uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = time.Now()
	t.unsent = due - min(due, t.sentPaced.Load())
	t.recentErrors += t.unsent
	if reads := uint64(float64(t.unsent) * t.readsPerEvent); reads > 0 {
		t.failedReads["unsent"] += reads
		t.recentErrors += reads
	}
}

// cover extends the measurement to a time of the schedule.
func (t *tally) cover(until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if until.After(t.covered) {
		t.covered = until
	}
}

// answer counts the outcome of a batch that was scheduled in a span, and says what each exception means for the ledger.
func (t *tally) answer(span int, latency time.Duration, r client.BatchResult) []ledger.Exception {
	var exceptions []ledger.Exception
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range r.Exceptions {
		fate := classify(e)
		exceptions = append(exceptions, ledger.Exception{Index: e.Index, Fate: fate})
		t.recentErrors++
		if fate != ledger.Unknown {
			t.refused++
			t.refusals[codeAndReason(e.Err)]++
			defaults.Set(&t.firstRefusal, status.Convert(e.Err).Message())
		}
	}
	t.duplicates += uint64(r.Duplicates)
	folded := r.Events - len(r.Exceptions)
	if folded == 0 {
		return exceptions
	}
	t.events.add(t.from, latency, folded)
	if t.spans != nil {
		record(t.spans[span].latency, latency, folded)
		now := t.events.last.Sub(t.begin).Seconds()
		if i := t.plan.at(now); now < t.plan[i].end() {
			t.spans[i].acknowledged += uint64(folded)
		}
	}
	return exceptions
}

func (t *tally) read(latency time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.failedReads[codeAndReason(err)]++
		t.recentErrors++
		return
	}
	t.reads.add(t.from, latency, 1)
}

// classify says what is known of an event that was not applied.
func classify(e client.Exception) ledger.Fate {
	switch {
	case errors.Is(e.Err, client.ErrUnknown) || errors.Is(e.Err, client.ErrNotSent):
		return ledger.Unknown
	case e.Position != "":
		return ledger.Rejected
	}
	return ledger.Refused
}

// Reason returns the machine-readable reason of a status, or "".
func Reason(st *status.Status) string {
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}
	return ""
}

func codeAndReason(err error) string {
	st := status.Convert(err)
	return strings.TrimSpace(st.Code().String() + " " + Reason(st))
}

// reopenInterval joins the current interval to the previous one if it is shorter than least. One batch in a sliver of
// time would show as a spike.
func (t *tally) reopenInterval(least time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := len(t.timeline) - 1
	if last < 0 || time.Since(t.begin).Seconds()-t.flushed >= least.Seconds() {
		return
	}
	t.flushed = t.timeline[last].Start
	t.recentErrors += t.timeline[last].Errors
	t.timeline = t.timeline[:last]
	t.events.reopen()
	if t.failedReads != nil {
		t.reads.reopen()
	}
}

// interval ends the current interval of the timeline and returns the run's progress.
func (t *tally) interval() Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	elapsed := time.Since(t.begin)
	i := Interval{Start: t.flushed, Seconds: elapsed.Seconds() - t.flushed, Errors: t.recentErrors}
	i.Target = t.plan.rate(t.flushed, elapsed.Seconds())
	i.Rate, i.Latency = t.events.flush(i.Seconds)
	if t.failedReads != nil {
		i.ReadRate, i.ReadLatency = t.reads.flush(i.Seconds)
	}
	t.timeline, t.flushed, t.recentErrors = append(t.timeline, i), elapsed.Seconds(), 0
	duration := func(ms float64) time.Duration { return time.Duration(ms * float64(time.Millisecond)) }
	return Progress{
		Elapsed: elapsed, Sent: t.sent.Load(), Acknowledged: t.events.completed, Refused: t.refused,
		Rate: i.Rate, P50: duration(i.Latency.P50), P99: duration(i.Latency.P99),
	}
}

// until is the earliest end of the measurement. After failures it is the end of the run, or a cluster that stopped
// answering halfway would keep its earlier rate.
func (t *tally) until(failures bool) time.Time {
	if !failures {
		return t.covered
	}
	return t.begin.Add(time.Duration(min(t.elapsed(), t.plan[len(t.plan)-1].end()) * float64(time.Second)))
}

// elapsed is the length of the run in seconds. That of an interrupted one includes the time of its last batch.
func (t *tally) elapsed() float64 { return max(t.flushed, t.covered.Sub(t.begin).Seconds()) }

func (t *tally) report() *Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &Report{
		Sent: t.sent.Load(), Acknowledged: t.events.completed, Refused: t.refused, Duplicates: t.duplicates,
		Refusals: t.refusals, FirstRefusal: t.firstRefusal, Late: millis(t.mostLate.Microseconds()),
		Unsent: t.unsent, Started: t.begin.UTC(), Timeline: t.timeline,
	}
	r.Unknown = r.Sent - r.Acknowledged - r.Refused
	r.Seconds, r.Rate, r.Latency, r.Percentiles = t.events.summary(t.from, t.until(r.Acknowledged < r.Sent+r.Unsent))
	if t.failedReads != nil {
		r.Reads = &ReadReport{Answered: t.reads.completed, Failed: t.failedReads}
		_, r.Reads.Rate, r.Reads.Latency, r.Reads.Percentiles = t.reads.summary(t.from, t.until(len(t.failedReads) > 0))
	}
	for i := 1; i < len(t.spans) && t.plan[i].start < t.flushed; i++ { // span 0 is the warm-up
		s, seconds := t.plan[i], min(t.plan[i].length, t.elapsed()-t.plan[i].start)
		r.Phases = append(r.Phases, PhaseReport{
			Target: s.target(), Batch: s.batch, Start: s.start, Seconds: seconds,
			Rate: float64(t.spans[i].acknowledged) / seconds, Latency: latencyOf(t.spans[i].latency),
		})
	}
	return r
}
