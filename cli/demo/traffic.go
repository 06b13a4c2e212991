package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// schedule spaces a generator's events evenly in time.
type schedule struct {
	generate Generator
	now      time.Time
	interval time.Duration
	started  bool
}

func (a *App) schedule(start time.Time, rate float64) *schedule {
	interval := time.Duration(min(float64(time.Second)/rate, float64(24*time.Hour)))
	return &schedule{generate: a.New(rand.New(rand.NewPCG(1, 1))), now: start, interval: interval}
}

// next returns about one batch of the events that are due by the given time.
func (s *schedule) next(until time.Time) ([]*granaryv1.Event, error) {
	var batch []*granaryv1.Event
	for !s.now.After(until) && len(batch) < client.MaxBatchEvents {
		events := s.generate(s.now)
		for _, e := range events {
			payload, err := proto.Marshal(e.Payload)
			if err != nil {
				return nil, err
			}
			if e.Time.IsZero() {
				e.Time = s.now
			}
			batch = append(batch, &granaryv1.Event{
				Grain: e.Grain, Type: string(proto.MessageName(e.Payload)), Time: timestamppb.New(e.Time),
				Payload: &granaryv1.Event_Protobuf{Protobuf: payload},
			})
		}
		if s.started { // the initial history takes no time
			s.now = s.now.Add(time.Duration(max(1, len(events))) * s.interval)
		}
		s.started = true
	}
	return batch, nil
}

// Publish sends rate events per second, counting acknowledgements, until ctx ends or an event is refused.
func (a *App) Publish(ctx context.Context, conn grpc.ClientConnInterface, rate float64, acked *atomic.Int64) error {
	producer, err := client.NewProducer(conn, client.ProducerOptions{})
	if err != nil {
		return err
	}
	defer producer.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for s := a.schedule(time.Now(), rate); ctx.Err() == nil; {
		events, err := s.next(time.Now())
		if err != nil {
			return err
		}
		send(ctx, producer, events, acked, fail)
		if s.now.After(time.Now()) {
			time.Sleep(20 * time.Millisecond)
		}
	}
	return context.Cause(ctx)
}

func send(ctx context.Context, p *client.Producer, events []*granaryv1.Event, acked *atomic.Int64, fail func(error)) {
	for batch := range slices.Chunk(events, client.MaxBatchEvents) {
		err := p.PublishBatch(ctx, batch, func(r client.BatchResult) {
			acked.Add(int64(r.Events - len(r.Exceptions)))
			if len(r.Exceptions) > 0 {
				first := r.Exceptions[0]
				fail(fmt.Errorf("%s to %s: %w", batch[first.Index].GetType(), batch[first.Index].GetGrain(), first.Err))
			}
		})
		if err != nil {
			fail(err)
			return
		}
	}
}
