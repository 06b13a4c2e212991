package queue

import (
	"context"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
)

func (r *run) startConsumers() {
	for i := range r.Consumers {
		r.consumers.Go(func() {
			for ; r.ctx.Err() == nil; i++ {
				if err := r.consume(r.ctx, r.Conns[i%len(r.Conns)]); err != nil {
					r.abort(err)
				}
			}
		})
	}
}

// severableConn ends its streams with ctx, which a node cannot tell from a client's crash.
type severableConn struct {
	grpc.ClientConnInterface
	ctx context.Context
}

func (c severableConn) NewStream(
	_ context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.ClientConnInterface.NewStream(c.ctx, desc, method, options...)
}

// consume runs one consumer until ctx ends or churn disconnects it.
func (r *run) consume(ctx context.Context, conn grpc.ClientConnInterface) error {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	consumer := client.NewConsumer(severableConn{conn, ctx}, r.name, client.ConsumerOptions{GiveUp: r.GiveUp})
	for {
		switch leave, err := r.consumeBatch(ctx, consumer); {
		case ctx.Err() != nil:
			return nil
		case err != nil && !client.IsLeaseLost(err):
			return err
		case leave:
			r.restarts.Add(1)
			return nil
		}
	}
}

func (r *run) consumeBatch(ctx context.Context, consumer *client.Consumer) (leave bool, err error) {
	began := r.ledger.now()
	batch, err := consumer.Pull(ctx, client.PullOptions{Max: r.Batch, Wait: time.Second})
	if err != nil || len(batch.Messages) == 0 {
		return false, err
	}
	messages := r.ledger.deliver(began, batch.Messages)
	done := messages
	if rand.Float64() < r.Churn {
		done, leave = messages[:len(messages)/2], rand.N(2) == 0
	}
	if err := r.ledger.ack(done, func() error { return batch.Ack(ctx, done...) }); err != nil || leave {
		return leave, err
	}
	return false, batch.Nack(ctx, "churn", 10*time.Millisecond, messages[len(done):]...)
}
