package main

import (
	"context"

	"github.com/granary-dev/granary/loadtest/measurements"
)

// writer stores events atomically over one connection, and returns when they are durable.
type writer func([]measurements.Measurement) error

const (
	// maxCombined bounds the events of one write. Larger writes gain little and make acknowledgements bursty.
	maxCombined = 1000
	// combinedConnections lets one group of callers queue up while the other's write is being synced.
	combinedConnections = 2
)

// connections gives the lanes of a variant their senders, for systems with synchronous drivers.
type connections struct {
	v      variant
	dial   func(context.Context) (writer, error)
	shared []sender
}

func (c *connections) connect(ctx context.Context, lane int) (sender, error) {
	if c.v.combined && lane >= combinedConnections {
		return c.shared[lane%combinedConnections], nil
	}
	write, err := c.dial(ctx)
	if err != nil {
		return nil, err
	}
	if !c.v.combined && c.v.window == 1 {
		return func(b batch, done func(error)) { done(write(b.events)) }, nil
	}
	c.shared = append(c.shared, combine(ctx, write, max(c.v.window, c.v.lanes)))
	return c.shared[lane], nil
}

// combine returns a sender that joins the waiting batches into one write. At most depth batches may be unanswered.
func combine(ctx context.Context, write writer, depth int) sender {
	type request struct {
		events []measurements.Measurement
		done   func(error)
	}
	queue := make(chan request, depth)
	go func() {
		var events []measurements.Measurement
		var dones []func(error)
		for {
			select {
			case r := <-queue:
				events, dones = append(events, r.events...), append(dones, r.done)
			case <-ctx.Done():
				return
			}
			if len(queue) > 0 && len(events) < maxCombined {
				continue
			}
			err := write(events)
			for _, done := range dones {
				done(err)
			}
			events, dones = events[:0], dones[:0]
		}
	}()
	return func(b batch, done func(error)) { queue <- request{b.events, done} }
}
