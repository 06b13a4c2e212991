package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// checkpointInterval is how often an idle feed may journal its position.
const checkpointInterval = time.Minute

// errOutdated means that a subscription has changed under its buffer, as by a seek or another worker.
var errOutdated = errors.New("the subscription has changed")

// take journals the first scans, and leases the chosen messages. It leaves out those that have expired or whose key
// waits for a retry.
func (b *buffer) take(ctx context.Context, scans int, chosen []*buffered) error {
	s, known := b.state, b.state.LastAckId
	claim := &brokerv1.Claim{Epoch: s.Epoch, Shards: uint64(s.table.Len()), Splits: s.splits, Scans: b.scans[:scans],
		Consumer: b.req.Consumer, ExpiredBefore: b.before}
	event := &brokerv1.Take{Claim: proto.CloneOf(claim)}
	byAddress := make(map[messageAddress]*buffered, len(chosen))
	for _, m := range chosen {
		byAddress[m.at] = m
	}
	leased := &batch{reader: b.reader, known: known}
	var ids []uint64
	var spans []*brokerv1.Span
	var all []delivery
	for _, span := range queue.Available(s.Subscription, s.now, claim) {
		for i := range span.Sizes {
			m, id := byAddress[addressIn(span.Shard, span, i)], span.First+uint64(i)
			if m == nil {
				continue
			}
			ids, all = append(ids, id), append(all, m.delivery)
			spans = append(spans,
				&brokerv1.Span{First: id, Sizes: span.Sizes[i : i+1], Failures: span.Failures, Dead: span.Dead})
		}
	}
	// A window that has filled up lacks some of the chosen messages, and the others must not overtake them.
	cut := slices.ContainsFunc(claim.Scans, func(scan *brokerv1.Scan) bool {
		return queue.Before(s.Cursors[scan.Shard-1].Point, scan.To)
	})
	if !cut {
		event.Ranges, event.LastAckId = queue.NewRanges(ids), s.LastAckId
	}
	result, err := b.call(ctx, subscriptionGrain(b.req.Subscription), event)
	if err != nil {
		return err
	}
	if cut || len(ids) > 0 && result.Id == 0 {
		return errOutdated
	}
	b.scans, b.journaled = slices.Delete(b.scans, 0, scans), b.journaled+scans
	leased.lease = result.Id
	err = b.sift(ctx, leased, spans, all)
	deliverable := make(map[*pb.Message]bool, len(leased.deliveries))
	for _, d := range leased.deliveries {
		deliverable[d.Message] = true
	}
	for _, m := range chosen {
		if deliverable[m.Message] {
			m.leased = leased
		}
	}
	return err
}

// checkpoint journals the scans that no run will, such as those past filtered or expired messages.
func (b *buffer) checkpoint(ctx context.Context) error {
	now := b.clock.Now()
	if b.read >= scanBytes || now.Sub(b.start) >= checkpointInterval {
		for _, shard := range b.shards {
			from, to := b.from[shard], b.emptyUntil[shard]
			if to == nil || !queue.Before(from, to) {
				continue
			}
			if b.progress || b.read >= idleBytes || to.Index-from.Index >= idleEntries {
				b.scans, b.from[shard] = append(b.scans, &brokerv1.Scan{Shard: shard, From: from, To: to}), to
			}
		}
		b.start, b.read, b.progress = now, 0, false
	}
	if len(b.scans) == 0 || b.messages > 0 && b.extent != partial {
		return nil
	}
	return b.take(ctx, len(b.scans), nil)
}

func hasParkedKeys(c *brokerv1.Cursor) bool { return len(c.Parked) > 0 }

// unpark moves the skipped messages of keys that are no longer blocked into the window. It reports whether it did.
func (p *pull) unpark(ctx context.Context) (bool, error) {
	if !slices.ContainsFunc(p.state.Cursors, hasParkedKeys) {
		return false, nil
	}
	plan := queue.NewPlan(p.state.Subscription, p.state.now, p.req.Consumer, p.limit)
	plan.Scans = slices.DeleteFunc(plan.Scans, func(scan *brokerv1.Scan) bool { return len(scan.Only) == 0 })
	scans := p.scan(ctx, plan).scans
	if len(scans) == 0 {
		return false, nil
	}
	return true, (&buffer{pull: p, scans: scans}).take(ctx, len(scans), nil)
}
