package driver

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/retry"
)

const (
	// readWorkers limits the reads in flight. A read that waits for a worker counts the wait as latency.
	readWorkers = 256
	// readBacklog limits the paced reads that wait. Further ones fail, so that slow reads never delay events.
	readBacklog = 1 << 17
)

var errReadBacklog = status.Error(codes.ResourceExhausted, "too many reads are waiting")

// read reads what an event went to. A zero due time means that it is unpaced.
type read[T any] struct {
	of  T
	due time.Time
}

// mix chooses the reads that accompany one sender's events.
type mix[T any] struct {
	perEvent, owed float64
}

func newMix[T any](o Options) mix[T] { return mix[T]{perEvent: o.Reads / (1 - o.Reads)} }

// reads returns reads of the events' grains, spread evenly until the next batch is due.
func (m *mix[T]) reads(events []T, s slot) []read[T] {
	m.owed += m.perEvent * float64(len(events))
	reads := make([]read[T], int(m.owed+1e-9))
	m.owed -= float64(len(reads))
	for i := range reads {
		reads[i].of = events[i%len(events)]
		if !s.unpaced {
			reads[i].due = s.due.Add(s.next.Sub(s.due) / time.Duration(len(reads)) * time.Duration(i))
		}
	}
	return reads
}

// startReaders starts the workers that serve queueRead. They skip reads that are not yet due when ctx ends. The
// returned function waits for the others, for at most Options.Drain.
func (r *run[T]) startReaders(ctx context.Context) (finish func()) {
	if r.o.Reads == 0 {
		return func() {}
	}
	r.reads, r.readWindow = make(chan read[T], readBacklog), make(chan struct{}, readWorkers)
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var workers sync.WaitGroup
	for i := range readWorkers {
		workers.Go(func() {
			for next := range r.reads {
				if retry.Sleep(ctx, time.Until(next.due)) || time.Now().After(next.due) {
					r.get(calls, r.o.Conns[i%len(r.o.Conns)], next)
				}
				if next.due.IsZero() {
					<-r.readWindow
				}
			}
		})
	}
	return func() {
		close(r.reads)
		defer cancel()
		defer time.AfterFunc(r.o.Drain, cancel).Stop()
		workers.Wait()
	}
}

// queueRead passes a read to the workers. An unpaced read waits for one, which keeps the mix at full speed.
func (r *run[T]) queueRead(ctx context.Context, next read[T]) {
	if next.due.IsZero() {
		if len(r.readWindow) == cap(r.readWindow) {
			defer r.tally.pressure.hold()()
		}
		select {
		case r.readWindow <- struct{}{}:
			r.reads <- next
		case <-ctx.Done():
		}
		return
	}
	select {
	case r.reads <- next:
	default:
		r.tally.read(0, errReadBacklog)
	}
}

func (r *run[T]) get(ctx context.Context, conn grpc.ClientConnInterface, next read[T]) {
	if next.due.IsZero() {
		next.due = time.Now()
	}
	ctx, cancel := context.WithTimeout(ctx, r.o.GiveUp)
	defer cancel()
	err := r.feed.read(ctx, conn, r.o.Source, next.of)
	r.tally.read(time.Since(next.due), err)
}
