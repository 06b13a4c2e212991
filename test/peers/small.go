package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// smallApp has no labels or models, so that a Lua script or an SQL function can make the same decisions.
const smallApp = `
app: small
events:
  payment:
    fields: {id: string, at: time, cents: int, card: string, shop: string, device: string}
    id: id
    time: at
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 1d, 7d]}
      spent: {sum: payment.cents, over: [1d, 7d]}
      mean: {avg: payment.cents, over: 30d}
      most: {max: payment.cents, over: 30d}
      shops: {distinct: payment.shop, over: 7d}
  device:
    key: device
    features:
      tries: {count: payment, over: [10m, 1d]}
      cards: {distinct: payment.card, over: 7d}
  shop:
    key: shop
    stale: 1s
    features:
      tries: {count: payment, over: 1d}
      mean: {avg: payment.cents, over: 1d}
decide:
  payment:
    entity: card
    rules:
      - {name: burst, when: card.tries_10m >= 10, then: decline}
      - {name: ring, when: device.cards >= 5, then: review}
`

var smallSpec = mustParse(smallApp)

const (
	shops = 500
	// firstWeek is the last event time at which a window of 7 days has the first payment.
	firstWeek = firstPayment + int64(7*24*time.Hour/time.Microsecond) - 1
	// historyInFlight is the number of unanswered payments while a history is stored.
	historyInFlight = 2400
)

// smallServer makes and stores the decisions of smallApp. Its read returns the cards' totals of the first week.
type smallServer interface {
	server
	// decide returns the decisions on payments, each of which sees the earlier ones.
	decide(ctx context.Context, payments []payment) ([]decision, error)
	// features returns a key's features at a time, in the order of the entity.
	features(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error)
	// decided returns the number of stored decisions.
	decided(ctx context.Context) (int64, error)
	// compact rewrites the data into their smallest form, and returns the bytes of all replicas.
	compact(ctx context.Context) (float64, error)
}

// smallWorkloads derives its variants from that of concurrent callers on one node.
func smallWorkloads(o *options, calls variant) []workload {
	calls.small, calls.history = true, o.history
	granary := func(v variant, name string, limits ...limit) []variant {
		v.limits = slices.Concat(limits, []limit{{degraded, new(0.0)}, {refused, nil}})
		return v.as(name)
	}
	withClient := func(v variant) []variant {
		client := v.with(func(v *variant) { v.combined = true })
		json := v.with(func(v *variant) { v.overHTTP = true })
		return slices.Concat(granary(v, "granary"), granary(client, "granary-client"), granary(json, "granary-http"),
			v.as("redis", "postgres"))
	}
	streams := calls.with(func(v *variant) { v.lanes, v.batch = historyInFlight/appBatch, appBatch })
	single := calls.with(func(v *variant) { v.lanes = 1 })
	// Both sizes have stored the same number of decisions, so only the number of cards differs.
	few := streams.with(func(v *variant) { v.history = o.cards })
	many := few.with(func(v *variant) { v.keys = o.cards })
	soak := many.with(lasting(cmp.Or(o.long, 30*time.Minute), nil))
	soak.nodes = o.appNodes
	background := many.with(func(v *variant) {
		v.background, v.rate = true, cmp.Or(o.rate, 200)
		v.figures = []figure{serverCPU, writtenBytes, memory, allocs, allocBytes}
	})
	few.compacted, many.compacted = true, true // it takes minutes, so the other workloads omit the stored size
	sliced := many.with(func(v *variant) {
		v.sliced, v.overHTTP, v.compacted = true, true, false
		for i := 1; i <= streamSlices; i++ {
			v.figures = append(v.figures, rate.in(i))
		}
		v.figures = append(v.figures, callerRate, callerCPU, callP50)
	})
	million := sliced.with(func(v *variant) {
		v.asked, v.compacted = true, true
		v.figures = slices.Concat(v.figures,
			[]figure{outcomeSeconds, daySeconds, shopSeconds, fraudSeconds, deviceSeconds, backtestSeconds})
	})
	return []workload{
		{"small-streams", "Decisions of a small app in streams of 100", rate,
			slices.Concat(granary(streams, "granary"), streams.as("redis", "postgres")),
			[]goal{{"granary", "redis", 6}, {"granary", "postgres", 0}}},
		{"small-callers", "Decisions of a small app for 64 callers", rate,
			withClient(calls),
			[]goal{{"granary-client", "redis", 1.5}, {"granary", "redis", 0}, {"granary-client", "postgres", 0},
				{"granary-http", "postgres", 0}}},
		{"small-single", "Decisions of a small app for one caller", rate,
			withClient(single),
			[]goal{{"granary-client", "redis", 0.8}, {"granary", "redis", 0}, {"granary-client", "postgres", 0}}},
		{"small-slices", "Decisions of a small app with many cards: five slices of streams, then single calls", rate,
			sliced.as("granary", "postgres"), []goal{{"granary", "postgres", 0}}},
		{"small-million", "The same, and then questions about the decisions", rate,
			million.as("granary", "postgres"), []goal{{"granary", "postgres", 0}}},
		{"small-cards", "Decisions of a small app with few and with many cards", serverCPU,
			slices.Concat(granary(few, "granary"),
				granary(many, "granary-many", limit{storedBytes, new(1000.0)}, limit{cardHeap, new(2000.0)}),
				few.as("redis"), many.as("redis-many")),
			[]goal{{"granary-many", "granary", 1.3}, {"redis-many", "redis", 0}, {"granary-many", "redis-many", 0}}},
		{"small-soak", "Decisions of a small app with many cards at half load, late against early", aging,
			granary(soak, "granary", limit{aging, new(2.0)}, limit{lateCPU, nil}, limit{lateWritten, nil},
				limit{backlog, nil}, limit{medianP99, nil}, limit{worstP99, nil}, limit{worstToMedian, new(3.0)}), nil},
		{"small-background", "Single decisions with many cards beside background work, worst against quiet", slowdown,
			granary(background, "granary", limit{slowdown, new(5.0)}), nil},
	}
}

// driveSmall checks the server's decisions, stores a history, measures, and recounts.
func driveSmall(ctx context.Context, v variant, s smallServer, h *host) (result, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	scripted, err := checkServer(ctx, v, s)
	if err != nil {
		return nil, err
	}
	l, err := newLoad(ctx, fail, v, s)
	if err != nil {
		return nil, err
	}
	f := newAppFeed(v)
	var r result
	switch {
	case v.background:
		r, err = driveBackground(ctx, l, f, s.(*smallGranary))
	case v.sliced:
		r, err = l.measureSlices(ctx, f, s, h)
	default:
		r, err = l.measureSmall(ctx, f, s, h, scripted)
	}
	if g, ok := s.(*smallGranary); ok && err == nil && v.sliced {
		err = g.addFigures(ctx, r, scripted+f.unique)
	}
	if err == nil && v.overload {
		err = l.measureOverload(ctx, f, s.(*smallGranary), r)
	}
	if err == nil && v.sliced {
		err = l.measureCalls(ctx, f, s, h, r)
	}
	if err != nil {
		return nil, err
	}
	decisions := scripted + f.unique
	err = h.await(ctx, func(context.Context) error { return recountSmall(ctx, s, f.payments, decisions) })
	if err != nil || !v.compacted {
		return r, err
	}
	size, err := s.compact(ctx)
	r[storedBytes] = size / v.replicas() / float64(decisions)
	if err == nil && v.asked {
		err = measureQuestions(ctx, s.(historian), f.payments, decisions, r)
	}
	return r, err
}

// measureSmall stores the history after the scripted decisions, and measures the load.
func (l *load) measureSmall(ctx context.Context, f *appFeed, s smallServer, h *host, scripted int64) (result, error) {
	err := l.prepareSmall(ctx, f, s)
	g, isGranary := s.(*smallGranary)
	if err == nil && isGranary {
		err = g.resetCounts(ctx, scripted+f.unique)
	}
	if err != nil {
		return nil, err
	}
	l.feeds = f.feeds(l.lanes, l.batch)
	r, err := l.observe(ctx, s, h)
	if err != nil {
		return nil, err
	}
	decisions := scripted + f.unique
	r[memoryBytes] = r[memory] * (1 << 20) / float64(decisions)
	if isGranary {
		err = g.addFigures(ctx, r, decisions)
	}
	if l.system() == "postgres" { // its memory is shared between processes
		delete(r, memory)
		delete(r, memoryBytes)
	}
	return r, err
}

// prepareSmall creates every card and reads it back, stores the rest of the history, and warms up.
func (l *load) prepareSmall(ctx context.Context, f *appFeed, s server) error {
	if !l.newCards {
		err := l.store(ctx, f, l.keys)
		if err != nil {
			return err
		}
		err = recount(ctx, s, l.sent, false)
		if err != nil {
			return err
		}
	}
	err := l.store(ctx, f, l.history)
	if err != nil || l.warmUp == 0 {
		return err
	}
	l.feeds = f.feeds(l.lanes, l.batch)
	return l.during(ctx, func() error { return sleep(ctx, l.warmUp) })
}

// store streams payments at full speed until the server has n of them, and less than one batch more.
func (l *load) store(ctx context.Context, f *appFeed, n int) error {
	size := min(historyInFlight/l.lanes, l.keys)
	var left atomic.Int64
	left.Store(int64(n) - f.unique)
	next := f.feeds(1, size)[0]
	l.feeds = slices.Repeat([]feed{func(stop <-chan struct{}) batch {
		if left.Add(-int64(size)) <= -int64(size) {
			return batch{}
		}
		return next(stop)
	}}, l.lanes)
	defer func(rate float64) { l.rate = rate }(l.rate)
	l.rate = 0
	return l.during(ctx, func() error { return l.await(ctx, int64(n)) })
}

// recountSmall checks the number of decisions, and the features that the payments have left.
func recountSmall(ctx context.Context, s smallServer, sent payments, decisions int64) error {
	decided, err := s.decided(ctx)
	if err != nil {
		return err
	}
	if decided != decisions {
		return fmt.Errorf("recount: %d decisions, want %d", decided, decisions)
	}
	for _, entity := range smallSpec.Entities {
		err := sent.check(entity, func(key string) ([]any, error) { return s.features(ctx, entity, key, sent.end()) })
		if err != nil {
			return err
		}
	}
	return nil
}
