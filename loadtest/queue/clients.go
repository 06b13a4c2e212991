package queue

import (
	"context"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// publish runs the producers. When stop ends they finish their calls, so that every outcome is known.
func (r *run) publish(ctx, stop context.Context) error {
	if r.For > 0 {
		var cancel context.CancelFunc
		stop, cancel = context.WithTimeout(stop, r.For)
		defer cancel()
	}
	producers, ctx := errgroup.WithContext(ctx)
	for i := range r.Producers {
		producers.Go(func() error { return r.produce(ctx, stop, i) })
	}
	return producers.Wait()
}

// produce publishes incompressible payloads to the keys that belong to producer i.
func (r *run) produce(ctx, stop context.Context, i int) error {
	producer := client.NewTopicProducer(r.Conns[i%len(r.Conns)], r.name, client.TopicProducerOptions{GiveUp: r.Timeout})
	first, end := i*r.Keys/r.Producers, (i+1)*r.Keys/r.Producers
	random, payloads := rand.NewChaCha8([32]byte{byte(i)}), make([]byte, r.Batch*r.Size)
	batch := make([]*pb.TopicMessage, r.Batch)
	for j := range batch {
		batch[j] = &pb.TopicMessage{Data: payloads[j*r.Size:][:r.Size]}
	}
	for {
		n := r.Batch
		if r.Messages > 0 {
			n = min(n, r.Messages+n-int(r.claimed.Add(int64(n))))
		}
		if n <= 0 || r.limiter.WaitN(stop, n) != nil {
			return nil
		}
		_, _ = random.Read(payloads)
		r.ledger.issue(batch[:n], func() int { return first + rand.N(end-first) })
		if err := producer.Publish(ctx, batch[:n]...); err != nil {
			return err
		}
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
	consumer := client.NewConsumer(severableConn{conn, ctx}, r.name, client.ConsumerOptions{GiveUp: r.Timeout})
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
