package main

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/transactions"
)

// terminals is the number of merchants in card transactions.
const terminals = 10_000

// batch is the content of one request. With card transactions, events holds their accounts and amounts.
type batch struct {
	events []measurements.Measurement
	cards  []transactions.Happening
	// payments and labels are the JSON events of an app. events then has the cards and amounts, without duplicates.
	payments, labels []string
	// fields has the same payments, for a system that does not parse JSON.
	fields []payment
	// position counts the events of all lanes before the batch. It paces the lanes, whose shares may differ.
	position int
}

// feed returns the next batch of one lane, or an empty one if it would have to wait after stop is closed. Except for an
// app, lanes have disjoint keys, so each key's events have one order.
type feed func(stop <-chan struct{}) batch

func newFeeds(ctx context.Context, v variant) []feed {
	if v.cards && v.lanes > 0 {
		return cardFeeds(ctx, v)
	}
	feeds := make([]feed, v.lanes)
	for lane := range feeds {
		first, end := lane*v.keys/v.lanes, (lane+1)*v.keys/v.lanes
		source := measurements.NewFeed(uint32(end-first), v.seed<<16+uint64(lane))
		next := func() measurements.Measurement {
			m, _ := source.Next() // never fails
			m.Probe += uint32(first)
			return m
		}
		// The bare pipeline is the ceiling, so it gets its best case: the same events in batches for one shard.
		groups := make([]uint8, end-first)
		if v.system() == "bare" {
			for i := range groups {
				groups[i] = uint8(bareShard(uint32(first + i)))
			}
		}
		pending := make([][]measurements.Measurement, slices.Max(groups)+1)
		n := lane - v.lanes
		feeds[lane] = func(<-chan struct{}) batch {
			for {
				m := next()
				group := &pending[groups[int(m.Probe)-first]]
				if *group == nil {
					*group = make([]measurements.Measurement, 0, v.batch)
				}
				if *group = append(*group, m); len(*group) == v.batch {
					full := *group
					*group, n = nil, n+v.lanes
					return batch{events: full, position: n * v.batch}
				}
			}
		}
	}
	return feeds
}

// cardFeeds deals one sequence of transactions to the lanes. If they drifted apart in event time, the late transactions
// would be cheaper to handle. The dealer ends with ctx.
func cardFeeds(ctx context.Context, v variant) []feed {
	p := transactions.Parameters{Customers: v.keys, Terminals: terminals, Seed: v.seed}
	source := transactions.Generate(p)
	feeds, queues, pending := make([]feed, v.lanes), make([]chan batch, v.lanes), make([]batch, v.lanes)
	for lane := range feeds {
		queues[lane] = make(chan batch, 16)
		feeds[lane] = func(stop <-chan struct{}) (b batch) {
			select {
			case b = <-queues[lane]:
			case <-stop:
			}
			return b
		}
	}
	go func() {
		for id := uint64(0); ctx.Err() == nil; id++ {
			t, _ := source.Next() // never fails
			t.ID = id
			lane := int(t.Customer) % v.lanes
			b := &pending[lane]
			b.events = append(b.events, measurements.Measurement{Probe: t.Customer, Amount: t.Cents})
			if b.cards = append(b.cards, transactions.Happening{Transaction: t, At: t.Time}); len(b.cards) == v.batch {
				b.position = int(id)
				select {
				case queues[lane] <- *b:
				case <-ctx.Done():
				}
				*b = batch{events: make([]measurements.Measurement, 0, v.batch),
					cards: make([]transactions.Happening, 0, v.batch)}
			}
		}
	}()
	return feeds
}
