package demo

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/node"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// generate returns the application's history and about n events at the default rate, ending now.
func generate(t testing.TB, app *App, n int) (events []*granaryv1.Event) {
	const rate = 200
	now := time.Now()
	for s := app.schedule(now.Add(-time.Duration(n)*time.Second/rate), rate); !s.now.After(now); {
		batch, err := s.next(now)
		check(t, err)
		events = append(events, batch...)
	}
	return events
}

func publish(t testing.TB, conn *grpc.ClientConn, events []*granaryv1.Event) {
	producer, err := client.NewProducer(conn, client.ProducerOptions{})
	check(t, err)
	defer producer.Close()
	send(t.Context(), producer, events, new(atomic.Int64), func(err error) { t.Error(err) })
	check(t, producer.Flush(t.Context()))
}

func TestApps(t *testing.T) {
	conn := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 8}}).Conn
	for _, kind := range Kinds() {
		if app := Find(kind); kind == app.Kinds[0] {
			t.Run(kind, func(t *testing.T) {
				publish(t, conn, generate(t, app, 2000))
				awaitOutput(t, conn, app)
			})
		}
	}
}

func awaitOutput(t *testing.T, conn *grpc.ClientConn, app *App) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	items, failed := make(chan *granaryv1.SubscribeItem), make(chan error, len(app.Streams))
	for _, stream := range app.Streams {
		go func() { failed <- Follow(ctx, conn, stream, items) }()
	}
	if len(app.Streams) > 0 {
		select {
		case item := <-items:
			t.Log(item.GetMessage().GetStream(), item.GetMessage().GetPayload().AsMap())
		case err := <-failed:
			t.Fatalf("no message on %v: %v", app.Streams, err)
		}
	}
	for _, q := range app.Queries {
		for ; ; time.Sleep(10 * time.Millisecond) {
			reply, err := q.Run(ctx, conn)
			if err != nil {
				t.Fatalf("%s has no reply to %T: %v", q.Grain, q.Payload, err)
			}
			if len(reply.GetReply().GetValue()) > 0 {
				t.Log(q.Grain, reply.GetJson().AsMap())
				break
			}
		}
	}
}
