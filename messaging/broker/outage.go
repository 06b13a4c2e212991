package broker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// A shard that could not be read is tried again after outageFactor times as long as the failure took, so that the
// attempts leave most of the time to the other shards.
const (
	outageFactor = 4
	minOutage    = time.Second
	maxOutage    = 30 * time.Second
)

// outage is a recent failure to read a shard.
type outage struct {
	err        error
	until      time.Time
	skipsScans bool
}

// outages are those of one subscription, by shard.
type outages struct {
	mu      sync.Mutex
	byShard map[uint64]outage
}

// add records a failure and returns how long it lasts.
func (o *outages) add(shard uint64, err error, start, now time.Time, skipsScans bool) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byShard == nil {
		o.byShard = map[uint64]outage{}
	}
	maps.DeleteFunc(o.byShard, func(_ uint64, other outage) bool { return now.After(other.until) })
	delay := min(minOutage+outageFactor*now.Sub(start)*time.Duration(len(o.byShard)+1), maxOutage)
	o.byShard[shard] = outage{err, now.Add(delay), skipsScans}
	return delay
}

// current returns the cause of a shard's outage, or nil.
func (o *outages) current(shard uint64, now time.Time) (skipsScans bool, _ error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if found, ok := o.byShard[shard]; ok && !now.After(found.until) {
		return found.skipsScans, found.err
	}
	return false, nil
}

// outage returns why messages of any shard are held back, or nil.
func (p *pull) outage() error {
	now := p.clock.Now()
	for shard := range uint64(p.state.table.Len()) {
		if _, err := p.outages.current(shard+1, now); err != nil {
			return err
		}
	}
	return nil
}

// retryable keeps a lost segment from ending the consumers, which the other shards still need.
func retryable(err error) error {
	refusal := *answer.Of(err)
	if refusal.Code != codes.DataLoss {
		return err
	}
	refusal.Code, refusal.RetryAfter = codes.Unavailable, minOutage
	return &refusal
}

// tryFill is fill, except during an outage that is slow to detect or unlikely to end soon.
func (s *scanner) tryFill(ctx context.Context, scan *brokerv1.Scan) error {
	start := s.clock.Now()
	if skip, err := s.outages.current(scan.Shard, start); skip {
		return err
	}
	err := s.fill(ctx, scan)
	if err == nil || ctx.Err() != nil {
		return err
	}
	now, refusal := s.clock.Now(), answer.Of(err)
	if err = retryable(err); refusal.Code == codes.DataLoss || refusal.RetryAfter > 0 && now.Sub(start) >= linger {
		s.outages.add(scan.Shard, err, start, now, true)
	}
	return err
}

// unreadableSpans is the failure to load the leased messages of a shard, at points before an index.
type unreadableSpans struct {
	error
	shard, before uint64
}

// fetchInTime gives up while the lease can still be returned without a failed attempt.
func (p *pull) fetchInTime(
	ctx context.Context, spans []*brokerv1.Span, scanned map[address]*record,
) ([]delivery, error) {
	if _, ok := p.clock.(shardcall.SystemClock); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, p.config.Settings.LeaseDuration.AsDuration()/2, errSlowRead)
		defer cancel()
	}
	all, err := p.fetch(ctx, spans, scanned)
	if failed, ok := err.(*unreadableSpans); ok && ctx.Err() != nil { //nolint:errorlint // fetch does not wrap it
		failed.error = answer.Routing(context.Cause(ctx))
	}
	return all, err
}

var errSlowRead = &routing.OutcomeError{Outcome: actors.Unavailable,
	Why: "reading the messages took more than half of the lease duration"}

// postpone returns a lease and holds back its unreadable messages, so that the next one has the others.
func (p *pull) postpone(ctx context.Context, lease uint64, failed *unreadableSpans, start time.Time) error {
	if ctx.Err() != nil {
		return failed.error
	}
	now := p.clock.Now()
	delay := p.outages.add(failed.shard, retryable(failed.error), start, now, now.Sub(start) >= linger)
	return p.update(ctx, p.req.Subscription,
		&brokerv1.Postpone{Lease: lease, Shard: failed.shard, Before: failed.before, Delay: delay.Microseconds()})
}

// reportGap counts history that a pull is about to skip, unless it has merely expired.
func (p *pull) reportGap(ctx context.Context, shard, through uint64) error {
	if through <= p.state.LastGap[shard] {
		return nil
	}
	tail := &actors.Tail{Filter: p.source.filter(0)}
	if err := p.router.Fetch(ctx, shard, &actors.Read{Tail: tail}); err != nil || through <= tail.Expired {
		return err
	}
	return p.update(ctx, p.req.Subscription, &brokerv1.Gap{Shard: shard, Through: through})
}

// reachableEnds returns the last index of each shard that responds. It adds the others to down, and does not ask
// those that are there already.
func (b *Broker) reachableEnds(ctx context.Context, shards []uint64, down map[uint64]error) []uint64 {
	tails, reads := make([]actors.Tail, len(shards)), make([]shardcall.Pending, len(shards))
	for i, shard := range shards {
		if down[shard] == nil {
			reads[i] = b.router.Start(shard, &actors.Read{Tail: &tails[i]})
		}
	}
	ends := make([]uint64, len(shards))
	for i, read := range reads {
		if down[shards[i]] != nil {
			continue
		}
		if down[shards[i]] = read.Wait(ctx); down[shards[i]] == nil {
			ends[i] = tails[i].Place.Index
		}
	}
	return ends
}

// checkWindow reads the first waiting message that a subscription's window has of a shard.
func (b *Broker) checkWindow(ctx context.Context, s *snapshot, source Source, shard uint64) error {
	i := slices.IndexFunc(s.Window, func(span *brokerv1.Span) bool { return span.Shard == shard && span.Lease == 0 })
	if i < 0 {
		return nil
	}
	at := s.Window[i].Point
	_, err := b.page(routing.WithFilter(ctx, source.filter(0)), shard, at, at.Index+1)
	return err
}

func stalledShard(shard uint64, err error) *pb.StalledShard {
	return &pb.StalledShard{Shard: shard, Reason: answer.Text(answer.Of(err).Message, maxReasonBytes)}
}
