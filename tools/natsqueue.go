//go:build ignore

// Natsqueue runs the default workload of `granary load run queue` on NATS JetStream and prints messages per second.
// It uses a work queue stream on disk, pipelined publishes and one confirmed acknowledgement per batch. NATS is not
// asked for deduplication or key order. See scripts/queue-speed.sh.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const clients, batch, size = 4, 1000, 128

var published, acked atomic.Int64

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: natsqueue HOST:PORT DURATION")
	}
	duration := must(time.ParseDuration(os.Args[2]))
	connect := func() jetstream.JetStream { return must(jetstream.New(must(nats.Connect(os.Args[1])))) }
	ctx, cancel := context.WithTimeout(context.Background(), duration+5*time.Minute)
	defer cancel()
	must(connect().CreateStream(ctx, jetstream.StreamConfig{Name: "load", Retention: jetstream.WorkQueuePolicy}))
	config := jetstream.ConsumerConfig{Durable: "load", MaxAckPending: -1, AckWait: time.Hour}
	for range clients {
		go consume(ctx, must(connect().CreateOrUpdateConsumer(ctx, "load", config)))
	}
	start := time.Now()
	var producers sync.WaitGroup
	for i := range byte(clients) {
		producers.Go(func() {
			for js, random := connect(), rand.NewChaCha8([32]byte{i}); time.Since(start) < duration; {
				publish(ctx, js, random)
			}
		})
	}
	for producers.Wait(); acked.Load() < published.Load(); time.Sleep(time.Millisecond) {
		must(0, ctx.Err())
	}
	fmt.Printf("%.0f\n", float64(published.Load())/time.Since(start).Seconds())
}

func publish(ctx context.Context, js jetstream.JetStream, random *rand.ChaCha8) {
	payloads, pending := make([]byte, batch*size), make([]jetstream.PubAckFuture, batch)
	must(random.Read(payloads))
	for i := range pending {
		pending[i] = must(js.PublishAsync("load", payloads[i*size:][:size]))
	}
	for _, p := range pending {
		select {
		case <-p.Ok():
		case err := <-p.Err():
			log.Fatal(err)
		case <-ctx.Done():
			log.Fatal(ctx.Err())
		}
	}
	published.Add(batch)
}

func consume(ctx context.Context, c jetstream.Consumer) {
	for {
		var last jetstream.Msg
		var n int64
		for m := range must(c.Fetch(batch, jetstream.FetchMaxWait(100*time.Millisecond))).Messages() {
			if last != nil {
				must(0, last.Ack())
			}
			last, n = m, n+1
		}
		if last != nil {
			must(0, last.DoubleAck(ctx))
			acked.Add(n)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
