package broker

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// nearbyEntries is the largest gap between wanted entries that one read spans.
const nearbyEntries = 16

// batch is a lease with its payloads.
type batch struct {
	*reader
	lease      uint64
	deliveries []delivery
	// known is the highest ack id that the subscription had assigned before this lease.
	known uint64
	// created is as in the subscription's state.
	created int64
}

type delivery struct {
	*pb.Message // nil if it has expired, or its grain was deleted
	origin
}

// deliver loads a lease's payloads and settles the messages that no consumer should get. It returns nil if none remain.
func (p *pull) deliver(ctx context.Context, lease *brokerv1.Result, scanned map[address]*record) (_ *batch, err error) {
	defer func() {
		if err != nil { // if this fails too, the lease expires
			release := &brokerv1.Release{Consumer: p.req.Consumer, Lease: lease.Id}
			_ = p.update(context.WithoutCancel(ctx), p.req.Subscription, release)
		}
	}()
	start := p.clock.Now()
	all, err := p.fetchInTime(ctx, lease.Spans, scanned)
	if failed, ok := errors.AsType[*unreadableSpans](err); ok {
		return nil, p.postpone(ctx, lease.Id, failed, start)
	} else if err != nil {
		return nil, err
	}
	leased := &batch{reader: p.reader, lease: lease.Id, known: p.state.LastAckId, created: p.state.Created}
	err = p.sift(ctx, leased, lease.Spans, all)
	if ctx.Err() != nil {
		err = answer.Routing(context.Cause(ctx))
	}
	if err != nil || len(leased.deliveries) == 0 {
		return nil, err
	}
	return leased, nil
}

// sift adds the messages of spans to a batch, except for the removed ones and the dead letters, which it settles.
func (p *pull) sift(ctx context.Context, leased *batch, spans []*brokerv1.Span, all []delivery) (err error) {
	leased.deliveries = all[:0]
	var removed []uint64
	var dead []forward
	topic := leased.config.DeadLetters
	for _, span := range spans {
		for i, d := range all[:len(span.Sizes)] {
			if d.Message == nil {
				removed = append(removed, span.First+uint64(i))
				continue
			}
			d.AckId, d.Attempt = span.First+uint64(i), span.Failures+1
			reason := cmp.Or(span.Dead, p.filterFailure(d))
			if reason == "" {
				leased.deliveries = append(leased.deliveries, d)
				continue
			}
			d.Message, err = p.redact(ctx, leased.config.Settings, d.Message)
			if err != nil {
				return err
			}
			if topic == nil {
				topic, err = p.deadLetterTopic(ctx, leased.config.Settings.Name, leased.config.Settings.Stream)
			}
			if err != nil {
				return err
			}
			dead = append(dead, leased.deadLetterTo(topic, d, span.Failures, reason))
		}
		all = all[len(span.Sizes):]
	}
	err = p.forward(ctx, leased, dead)
	if err != nil || len(removed) == 0 {
		return err
	}
	return p.update(ctx, p.req.Subscription, &brokerv1.Ack{Lease: leased.lease, Ranges: queue.NewRanges(removed)})
}

// slot is where the messages of a span go.
type slot struct {
	shard uint64
	point *brokerv1.Point
	into  []delivery
}

func (s slot) fill(r *record, detach bool) {
	first := int(s.point.Item)
	for i, m := range r.Messages(first, first+len(s.into)) {
		if detach {
			m = detached(m)
		}
		s.into[i-first] = delivery{m, r.origin}
	}
}

// detached copies a message, so that it does not keep its whole entry in memory.
func detached(m *pb.Message) *pb.Message {
	data, _ := m.MarshalVT()
	m = &pb.Message{}
	_ = m.UnmarshalVTUnsafe(data)
	return m
}

// fetch returns one delivery for each message of the spans.
func (p *pull) fetch(ctx context.Context, spans []*brokerv1.Span, scanned map[address]*record) ([]delivery, error) {
	count, table := 0, p.router.Table()
	for _, span := range spans {
		count += len(span.Sizes)
	}
	all, missing := make([]delivery, count), make([][]slot, table.Len()+1)
	rest := all
	for _, span := range spans {
		s := slot{span.Shard, span.Point, rest[:len(span.Sizes)]}
		rest = rest[len(span.Sizes):]
		switch r := scanned[addressOf(span.Shard, span.Point)]; {
		case r != nil:
			s.fill(r, false)
		case span.Shard > uint64(table.Len()):
			return nil, errSplit()
		default:
			missing[span.Shard] = append(missing[span.Shard], s)
		}
	}
	budget := math.MaxInt
	for shard := uint64(1); shard < uint64(len(missing)); shard++ {
		// After a split, a record is read from the half that owns its grain: only that one knows of a deletion.
		if parent, half, ok := table.Parent(shard); ok {
			for _, s := range missing[parent] {
				if s.point.Index < half.Index && slices.ContainsFunc(s.into, func(d delivery) bool { return d.Message == nil }) {
					missing[shard] = append(missing[shard], s)
				}
			}
		}
		if err := p.fetchFrom(ctx, table, shard, missing[shard], &budget); err != nil {
			return nil, unreadableAmong(table, shard, missing[shard], err)
		}
	}
	return all, nil
}

// unreadableAmong names the spans that need a shard: its own, or else those that it inherited.
func unreadableAmong(table routing.Table, shard uint64, slots []slot, err error) *unreadableSpans {
	if slices.ContainsFunc(slots, func(s slot) bool { return s.shard == shard }) {
		return &unreadableSpans{err, shard, math.MaxUint64}
	}
	_, half, _ := table.Parent(shard)
	return &unreadableSpans{err, slots[0].shard, half.Index}
}

func (p *pull) fetchFrom(ctx context.Context, table routing.Table, shard uint64, slots []slot, budget *int) error {
	slices.SortFunc(slots, func(a, b slot) int { return cmp.Compare(a.point.Index, b.point.Index) })
	for len(slots) > 0 {
		first, wanted := slots[0].point, map[address][]slot{}
		w := &walk{source: p.source, shard: shard, budget: budget, skips: p.reportGap,
			at: &brokerv1.Point{Index: first.Index, Data: first.Data}, upto: first.Index}
		for ; len(slots) > 0 && slots[0].point.Index <= w.upto+nearbyEntries; slots = slots[1:] {
			a := addressOf(shard, slots[0].point)
			wanted[a], w.upto = append(wanted[a], slots[0]), a.index+1
		}
		w.selects = func(index uint64, r *entry.Record) bool {
			return wanted[address{shard, index - 1, r.Ordinal}] != nil && owns(table, shard, r)
		}
		w.visit = func(point *brokerv1.Point, r *record) bool {
			for _, s := range wanted[addressOf(shard, point)] {
				s.fill(r, math.MaxInt-*budget > queue.MaxBatchBytes)
			}
			return true
		}
		if err := p.walk(ctx, w); err != nil {
			return err
		}
	}
	return nil
}
