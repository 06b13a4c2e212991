// Package driver sends a feed through the published client and measures how it is received.
//
// With a rate it is an open loop: every batch has a time at which it should be sent, and latency is counted from that
// time, so that a cluster that stalls cannot make the load wait and the figures look better. Without a rate it sends as
// fast as the window lets it. It knows nothing of nodes, or of any workload.
//
// Invariant: all events of one owner (an account, a user) go through one stream, in the order of the feed.
package driver

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/defaults"
	"github.com/granary-dev/granary/loadtest/ledger"
	"google.golang.org/grpc"
)

// MaxReads is the highest fraction of reads.
const MaxReads = 0.999

// overtime is how long a paced run goes on after its end to send the events that were due before.
const overtime = 5 * time.Second

// Options of a run.
type Options struct {
	// Conns to the cluster, at least one. Stream i uses connection i modulo their number.
	Conns []grpc.ClientConnInterface
	// Rate in events a second over all streams; 0 means as fast as possible.
	Rate float64
	// Profile varies the rate over For, instead of Rate. The warm-up runs at its first rate.
	Profile Profile
	// Reads is the fraction of operations that read a grain, from 0 to [MaxReads]. Reads are added to the events: the
	// rate counts only events.
	Reads float64
	// For ends the run after this time; 0 means at the end of the feed.
	For time.Duration
	// WarmUp is how long the run goes on before For begins. It counts for the numbers of events and for the ledger, but rate and latency are
	// those from then on: a cluster takes more at first, before it has tables to merge.
	WarmUp time.Duration
	// Streams is the number of producers, each with a stream of its own; default 4.
	Streams int
	// Batch is the number of events in a batch, 1 to 1,000; default 100.
	Batch int
	// Window is the number of batches that a stream may leave unanswered, 1 to 256; default 64.
	Window int
	// Callers, if positive, sends each event in a call of its own, with up to this many in flight and in no particular
	// order. It replaces Streams, Batch and Window, and keeps nothing for a ledger.
	Callers int
	// Source of the events. Default: "loadtest/" and something random, so that runs can be told apart.
	Source string
	// Drain is how long to wait for answers when all is sent; default 30 s. What is unanswered then counts as unknown.
	// It also limits the overtime of a paced run.
	Drain time.Duration
	// GiveUp ends the run with an error when the oldest unanswered event has waited this long; default 1 min.
	GiveUp time.Duration
	// Every is the time between two calls of progress, and the resolution of the timeline; default 1 s.
	Every time.Duration
	// Forget keeps nothing for the ledger: Report.Ledger is nil.
	Forget bool
}

// Progress is how a run is going.
type Progress struct {
	// Elapsed since the run began.
	Elapsed time.Duration
	// Sent is the number of events handed to the client so far.
	Sent uint64
	// Acknowledged is how many of them were folded, as far as is known.
	Acknowledged uint64
	// Refused is how many were answered otherwise.
	Refused uint64
	// Rate of acknowledgements in events a second since the progress before.
	Rate float64
	// P50 and P99 are latencies since the progress before; 0 when nothing was answered.
	P50, P99 time.Duration
	// Reconnects is how often a stream was opened again.
	Reconnects uint64
}

// Latency sums up how long events waited for their answer, in milliseconds from the time at which they should have been
// sent (with a rate) or were handed to the client (without).
type Latency struct {
	P50  float64 `json:"p50_ms"`
	P90  float64 `json:"p90_ms"`
	P99  float64 `json:"p99_ms"`
	P999 float64 `json:"p999_ms"`
	Max  float64 `json:"max_ms"`
	Mean float64 `json:"mean_ms"`
}

// Report is what a run measured.
type Report struct {
	// Source that the events carried.
	Source string `json:"source"`
	// Sent, Acknowledged, Refused and Unknown count events. Sent is the sum of the other three.
	Sent         uint64 `json:"sent"`
	Acknowledged uint64 `json:"acknowledged"`
	Refused      uint64 `json:"refused"`
	Unknown      uint64 `json:"unknown"`
	// Unsent counts the events that were due and never sent, because the run had fallen too far behind its schedule.
	Unsent uint64 `json:"unsent"`
	// Duplicates is how many had been journaled before the client asked again, because an answer was lost.
	Duplicates uint64 `json:"duplicates"`
	// Reconnects is how often a stream was opened again.
	Reconnects uint64 `json:"reconnects"`
	// Seconds from the first event, or the end of the warm-up, to the last answer. With a rate or after failures, they
	// last at least to the end of the run.
	Seconds float64 `json:"seconds"`
	// Rate is how many events were acknowledged in Seconds, by these.
	Rate float64 `json:"events_per_second"`
	// Latency of the events acknowledged.
	Latency Latency `json:"latency"`
	// Late is the longest time by which a batch was handed to the client later than intended, in milliseconds. Large
	// values mean that the rate was more than the client or the cluster could take. 0 without a rate.
	Late float64 `json:"late_ms"`
	// Generator says whether the run measured the generator instead of the cluster.
	Generator GeneratorReport `json:"generator,omitzero"`
	// Refusals counts the refused events by what they were told, "CODE REASON".
	Refusals map[string]uint64 `json:"refusals,omitempty"`
	// FirstRefusal is the message of the first refused event.
	FirstRefusal string `json:"first_refusal,omitempty"`
	// Reads is nil unless the run had any.
	Reads *ReadReport `json:"reads,omitempty"`
	// Started is when the run, or its warm-up, began.
	Started time.Time `json:"started,omitzero"`
	// Percentiles is the latency curve of the acknowledged events.
	Percentiles []Percentile `json:"percentiles,omitempty"`
	// Phases has an entry for each phase of the profile that began.
	Phases []PhaseReport `json:"phases,omitempty"`
	// Timeline covers the whole run, including the warm-up.
	Timeline []Interval `json:"timeline,omitempty"`
	// Ledger is what was sent and told, for [ledger.Check]; nil if it was not to be kept.
	Ledger *ledger.Sent `json:"-"`
}

// ReadReport describes the reads of a run. Rate and latency cover the answered reads after the warm-up.
type ReadReport struct {
	Answered uint64 `json:"answered"`
	// Failed counts the other reads by "CODE REASON".
	Failed      map[string]uint64 `json:"failed,omitempty"`
	Rate        float64           `json:"reads_per_second"`
	Latency     Latency           `json:"latency"`
	Percentiles []Percentile      `json:"percentiles,omitempty"`
}

// Percentile is a point of a latency curve.
type Percentile struct {
	Percentile float64 `json:"percentile"`
	Millis     float64 `json:"ms"`
}

// PhaseReport describes one phase of a profile.
type PhaseReport struct {
	// Target is the intended rate: "500", "500 to 2000" or "max".
	Target  string  `json:"target"`
	Batch   int     `json:"batch"`
	Start   float64 `json:"start_seconds"`
	Seconds float64 `json:"seconds"`
	// Rate counts the events acknowledged during the phase.
	Rate float64 `json:"events_per_second"`
	// Latency is that of the events scheduled in the phase, whenever they were acknowledged.
	Latency Latency `json:"latency"`
}

// Interval describes the operations that completed in one interval of a run. A latency is zero if none did.
type Interval struct {
	Start   float64 `json:"start_seconds"`
	Seconds float64 `json:"seconds"`
	// Target is the intended rate of events; nil at full speed.
	Target      *float64 `json:"target_per_second,omitempty"`
	Rate        float64  `json:"events_per_second"`
	Latency     Latency  `json:"latency"`
	ReadRate    float64  `json:"reads_per_second,omitempty"`
	ReadLatency Latency  `json:"read_latency,omitzero"`
	// Errors counts failed reads and events that were refused, abandoned or never sent.
	Errors uint64 `json:"errors,omitempty"`
}

// Run sends a feed until it ends, or the time or the context does. The report is nil if the run could not start. With
// any other error, it covers what was done until then. progress may be nil; one goroutine at a time calls it, and the
// last call follows the last answer.
func Run[T any](ctx context.Context, feed Feed[T], o Options, progress func(Progress)) (*Report, error) {
	o, err := o.check(cmp.Or(feed.MaxBatch, client.MaxBatchEvents))
	if err != nil {
		return nil, err
	}
	if progress == nil {
		progress = func(Progress) {}
	}
	r, err := newRun(feed, o)
	if err != nil {
		return nil, err
	}
	err = r.run(ctx, progress)
	return r.report(), err
}

// NewRunID returns a name that tells a run's events from those of others.
func NewRunID() string { return strings.ToLower(rand.Text()[:12]) }

func (o Options) check(maxBatch int) (Options, error) {
	if o.Callers > 0 {
		o.Streams, o.Batch, o.Window, o.Forget = 1, 1, o.Callers, true
	}
	defaults.Set(&o.Streams, 4)
	defaults.Set(&o.Batch, 100)
	defaults.Set(&o.Window, 64)
	defaults.Set(&o.Drain, 30*time.Second)
	defaults.Set(&o.GiveUp, time.Minute)
	defaults.Set(&o.Every, time.Second)
	defaults.Set(&o.Source, "loadtest/"+NewRunID())
	switch {
	case len(o.Conns) == 0:
		return o, errors.New("no connection given")
	case o.Callers > 0 && o.Profile.HasBatchSize():
		return o, errors.New("single calls cannot be batched")
	case !(o.Rate >= 0) || math.IsInf(o.Rate, 1):
		return o, fmt.Errorf("invalid rate: %v events per second", o.Rate)
	case len(o.Profile.phases) > 0 && (o.Rate != 0 || o.For == 0):
		return o, errors.New("a profile requires a duration and no rate")
	case !(o.Reads >= 0 && o.Reads <= MaxReads):
		return o, fmt.Errorf("the fraction of reads must be from 0 to %v, got %v", MaxReads, o.Reads)
	case o.Streams < 1:
		return o, fmt.Errorf("streams must be at least 1, got %d", o.Streams)
	case o.Batch < 1 || o.Batch > maxBatch:
		return o, fmt.Errorf("a batch must have 1 to %d events, got %d", maxBatch, o.Batch)
	case o.For < 0 || o.WarmUp < 0 || o.Drain < 0 || o.Every < 0 || o.GiveUp < 0:
		return o, errors.New("durations must not be negative")
	}
	return o, nil
}
