package driver

import (
	"context"
	"io"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/ledger"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Feed is what a run sends, and how. Its items have the type T.
type Feed[T any] struct {
	// Next returns the next item, or io.EOF after the last. One goroutine calls it, a few batches per stream ahead of
	// their time.
	Next func() (T, error)
	// Owner numbers the grain of an item. The items of one owner keep their order. Only streams need it.
	Owner func(T) uint32
	// Events converts items to events with the source, in the same order.
	Events func(source string, some []T) []*granaryv1.Event
	// Note is what the ledger remembers. If it is nil, there is no ledger.
	Note func(T) ledger.Note

	// The rest replaces Events in a feed that uses another API than Publish and Get. Connect opens a stream, and Call
	// serves [Options.Callers].
	Connect func(grpc.ClientConnInterface, Options) Producer[T]
	Call    Call[T]
	Read    func(context.Context, grpc.ClientConnInterface, T) error
	// MaxBatch is the largest batch of that API. The default is that of Publish.
	MaxBatch int
}

// Each returns a [Feed.Next] for the items of a slice.
func Each[T any](items []T) func() (T, error) {
	return func() (next T, _ error) {
		if len(items) == 0 {
			return next, io.EOF
		}
		next, items = items[0], items[1:]
		return next, nil
	}
}

// Sequence returns a [Feed.Next] that counts from 0 to below limit, or without end if that is 0.
func Sequence(limit int) func() (int, error) {
	n := -1
	return func() (int, error) {
		n++
		if limit > 0 && n >= limit {
			return 0, io.EOF
		}
		return n, nil
	}
}

// Producer sends batches over one stream, and retries them as a [client.Producer] does.
type Producer[T any] interface {
	// Send waits for room among Options.Window batches. Unless it fails, done is called once, by Close at the latest.
	Send(ctx context.Context, batch []T, done func(client.BatchResult)) error
	// Flush waits for all answers.
	Flush(context.Context) error
	Close() error
}

// reconnecting is a [Producer] that reopens its stream.
type reconnecting interface{ Stats() client.Stats }

// publisher is the default [Producer].
type publisher[T any] struct {
	*client.Producer
	events func([]T) []*granaryv1.Event
}

func (p publisher[T]) Send(ctx context.Context, batch []T, done func(client.BatchResult)) error {
	return p.PublishBatch(ctx, p.events(batch), done)
}

func (f Feed[T]) connect(conn grpc.ClientConnInterface, o Options) (Producer[T], error) {
	if f.Connect != nil {
		return f.Connect(conn, o), nil
	}
	p, err := client.NewProducer(conn, client.ProducerOptions{Window: o.Window, GiveUp: o.GiveUp})
	return publisher[T]{p, func(batch []T) []*granaryv1.Event { return f.Events(o.Source, batch) }}, err
}

// read is by default a linearizable Get of an event's grain.
func (f Feed[T]) read(ctx context.Context, conn grpc.ClientConnInterface, source string, of T) error {
	if f.Read != nil {
		return f.Read(ctx, conn, of)
	}
	_, err := granaryv1.NewGrainServiceClient(conn).Get(ctx, &granaryv1.GetRequest{
		Grain: f.Events(source, []T{of})[0].GetGrain(), Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	return err
}
