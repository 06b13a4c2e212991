package queue

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/driver"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// publish sends messages to random keys, and returns how long that took. When stop ends, the producers finish their
// calls, so that every outcome is known.
func (r *run) publish(stop context.Context, progress func(driver.Progress)) (seconds float64) {
	count := driver.Sequence(r.Messages)
	keys := driver.Feed[int]{
		Next: func() (int, error) {
			_, err := count()
			return rand.N(r.Keys), err
		},
		Owner:    func(key int) uint32 { return uint32(key) },
		Connect:  r.newProducer,
		MaxBatch: client.MaxBatchMessages,
	}
	load, err := driver.Run(stop, keys, r.Options.Options, progress)
	if err != nil && !errors.Is(err, context.Cause(stop)) {
		r.abort(err)
		return 0
	}
	return max(load.Seconds, time.Since(r.ledger.start).Seconds())
}

// producer publishes incompressible payloads, one batch at a time.
type producer struct {
	*run
	topic    *client.TopicProducer
	random   *rand.ChaCha8
	payloads []byte
	batch    []*pb.TopicMessage
}

func (r *run) newProducer(conn grpc.ClientConnInterface, o driver.Options) driver.Producer[int] {
	p := &producer{run: r, random: rand.NewChaCha8([32]byte{byte(r.producers)}), payloads: make([]byte, o.Batch*r.Size)}
	p.topic = client.NewTopicProducer(conn, r.name, client.TopicProducerOptions{GiveUp: o.GiveUp})
	for i := range o.Batch {
		p.batch = append(p.batch, &pb.TopicMessage{Data: p.payloads[i*r.Size:][:r.Size]})
	}
	r.producers++
	return p
}

// Send implements [driver.Producer].
func (p *producer) Send(_ context.Context, keys []int, done func(client.BatchResult)) error {
	batch := p.batch[:len(keys)]
	_, _ = p.random.Read(p.payloads) // it never fails
	p.ledger.issue(batch, keys)
	if err := p.topic.Publish(p.ctx, batch...); err != nil {
		p.abort(err)
		return err
	}
	done(client.BatchResult{Events: len(keys)})
	return nil
}

func (*producer) Flush(context.Context) error { return nil }
func (*producer) Close() error                { return nil }
