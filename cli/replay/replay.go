// Package replay runs a kind's history under the logic of this binary and reports what would differ. See
// docs/reference/replay.md.
//
// Invariant: every count is a sum over grains, and a grain's share depends only on its own records or, in a backtest,
// on those about one account. The reports of parts therefore add up to the report of the whole.
package replay

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const tick = 100 * time.Millisecond

// Options select what to replay.
type Options struct {
	Catalog *grains.Catalog
	// Kind is replayed under its own version. With a Policy it must be the fraud scorer, which names the report.
	Kind *grains.Definition
	// Policy is a complete fraud policy to backtest.
	Policy *fraudv1.Policy
	// Part is the zero value for all grains.
	Part Part
	// Examples is the number of examples to keep of each category.
	Examples int
	// Parallel is the number of shards in progress; 0 means one for each CPU.
	Parallel  int
	TurnLimit time.Duration
	// Progress, if set, is called several times per second by the goroutine of [Run].
	Progress func(Progress)

	// flagged has what the earlier passes of a backtest found. Folds only read it.
	flagged transactions
}

// Progress is the work done so far.
type Progress struct {
	Events uint64
	// Done is from 0 to 1.
	Done float64
}

// Source is the history of a cluster.
type Source interface {
	// Ranges divides the given hashes among the shards. The result serves for any kind.
	Ranges(ctx context.Context, kind string, within Hashes) ([]Range, error)
	// Read calls fn with the entries of a range in journal order. They may hold other grains too.
	Read(ctx context.Context, kind string, r Range, fn func(*entry.Reader) error) (Coverage, error)
}

// stateSource is a source that knows the recorded states, so that a replay need not compute them.
type stateSource interface {
	// states calls fn with the encoded state of each grain at its seq, unless that is not available.
	states(ctx context.Context, kind string, all []*grain, fn func(*grain, []byte)) error
}

// Range is the history of some grains in one shard's journal, from its start.
type Range struct {
	Shard uint64
	Hashes
	// End is the last index.
	End uint64

	route []extent // in an archive
}

// Coverage says what a source lacks of a range.
type Coverage struct {
	// Expired means that retention has removed records of the kind.
	Expired bool
	// SealedOnly means that the history ends early, at the journal time Through. That is 0 if there is none.
	SealedOnly bool
	Through    int64
}

// ShardError reports history that could not be read.
type ShardError struct {
	Shard uint64
	Err   error
}

func (e *ShardError) Error() string { return fmt.Sprintf("shard %d: %v", e.Shard, e.Err) }

func (e *ShardError) Unwrap() error { return e.Err }

// Run replays a kind. It returns no report unless every range was read to its end.
func Run(ctx context.Context, source Source, o Options) (*Report, error) {
	o.TurnLimit = cmp.Or(o.TurnLimit, rerun.DefaultTurnLimit)
	if o.Policy != nil {
		return backtest(ctx, source, o)
	}
	ranges, err := source.Ranges(ctx, o.Kind.Name, o.Part.Hashes())
	if err != nil {
		return nil, err
	}
	return foldRanges(ctx, source, o, ranges)
}

func foldRanges(ctx context.Context, source Source, o Options, ranges []Range) (*Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var events atomic.Uint64
	folds, queue := make([]*fold, len(ranges)), make(chan *fold, len(ranges))
	for i, r := range ranges {
		folds[i] = newFold(&o, source, r, &events)
		queue <- folds[i]
	}
	close(queue)
	done := make(chan error, len(folds))
	for range min(len(folds), cmp.Or(o.Parallel, runtime.GOMAXPROCS(0))) {
		go func() {
			for f := range queue {
				if ctx.Err() == nil {
					done <- f.run(ctx)
				}
			}
		}()
	}
	if err := supervise(ctx, &o, folds, done, &events); err != nil {
		return nil, err
	}
	report := newReport(&o)
	for _, f := range folds {
		report.add(f.report, o.Examples)
	}
	return report, nil
}

// supervise waits for all folds, until one fails or hangs.
func supervise(ctx context.Context, o *Options, folds []*fold, done <-chan error, events *atomic.Uint64) error {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for left := len(folds); left > 0; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-done:
			if left--; err != nil {
				return err
			}
		case <-ticker.C:
			var read, width float64
			for _, f := range folds {
				if err := f.watch.Check(tick, o.TurnLimit); err != nil {
					return err
				}
				w := float64(f.Last-f.First) + 1
				read, width = read+w*float64(f.index.Load())/float64(max(f.End, 1)), width+w
			}
			if o.Progress != nil {
				o.Progress(Progress{events.Load(), read / width})
			}
		}
	}
	return nil
}
