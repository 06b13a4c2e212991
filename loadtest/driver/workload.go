package driver

import (
	"context"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/loadtest/transactions"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Workload is what a run sends: things of the type T, each of which is told to one grain, its owner.
type Workload[T any] struct {
	// Feed yields what to send, and io.EOF after the last. It is read by one goroutine, ahead of its time by a few batches
	// a stream.
	Feed interface{ Next() (T, error) }
	// Owner is the number of the grain that is told. What one owner is told keeps its order.
	Owner func(T) uint32
	// Events makes events of some, in the same order. All carry the source.
	Events func(source string, some []T) []*granaryv1.Event
	// Note is what the ledger remembers. Nil: there is no ledger, as with [Options.Forget].
	Note func(T) ledger.Note
	// Connect and Read replace Events in a workload that uses another API than Publish and Get. [RunUnary] needs Events.
	Connect func(grpc.ClientConnInterface, Options) Producer[T]
	Read    func(context.Context, grpc.ClientConnInterface, T) error
}

// Producer sends batches over one stream, and retries them as a [client.Producer] does.
type Producer[T any] interface {
	// Send waits for room among Options.Window batches. Unless it fails, done is called once, by Close at the latest.
	Send(ctx context.Context, batch []T, done func(client.BatchResult)) error
	// Flush waits for all answers.
	Flush(context.Context) error
	Close() error
	Stats() client.Stats
}

// publisher is the default [Producer].
type publisher[T any] struct {
	*client.Producer
	events func([]T) []*granaryv1.Event
}

func (p publisher[T]) Send(ctx context.Context, batch []T, done func(client.BatchResult)) error {
	return p.PublishBatch(ctx, p.events(batch), done)
}

func (w Workload[T]) connect(conn grpc.ClientConnInterface, o Options) (Producer[T], error) {
	if w.Connect != nil {
		return w.Connect(conn, o), nil
	}
	p, err := client.NewProducer(conn, client.ProducerOptions{Window: o.Window, GiveUp: o.GiveUp})
	return publisher[T]{p, func(batch []T) []*granaryv1.Event { return w.Events(o.Source, batch) }}, err
}

// read is by default a linearizable Get of an event's grain.
func (w Workload[T]) read(ctx context.Context, conn grpc.ClientConnInterface, source string, of T) error {
	if w.Read != nil {
		return w.Read(ctx, conn, of)
	}
	_, err := granaryv1.NewGrainServiceClient(conn).Get(ctx, &granaryv1.GetRequest{
		Grain: w.Events(source, []T{of})[0].GetGrain(), Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	return err
}

// Transactions are told to accounts.
func Transactions(feed transactions.Feed) Workload[transactions.Happening] {
	return Workload[transactions.Happening]{
		Feed:   feed,
		Owner:  func(h transactions.Happening) uint32 { return h.Transaction.Customer },
		Events: transactions.Events,
		Note:   ledger.NoteTransaction,
	}
}

// Measurements are told to probes. No ledger remembers them: they are recounted ([measurements.Feed.Count]).
func Measurements(feed *measurements.Feed) Workload[measurements.Measurement] {
	return Workload[measurements.Measurement]{
		Feed:   feed,
		Owner:  func(m measurements.Measurement) uint32 { return m.Probe },
		Events: measurements.Events,
	}
}

// Ratings are told to users.
func Ratings(feed *ratings.Feed) Workload[ratings.Rating] {
	return Workload[ratings.Rating]{
		Feed:   feed,
		Owner:  func(r ratings.Rating) uint32 { return r.User },
		Events: ratings.Events,
		Note:   ledger.NoteRating,
	}
}
