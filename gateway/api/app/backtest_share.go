package app

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/internal/version"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/query/sql"
)

// Each node tests the events of the shards that it leads. A scan works from anywhere, so a shard may move meanwhile,
// and the node that took the call can do all the work itself.

const backtestTask = "granary.entity.v1/Backtest"

var errShareFailed = errors.New("another node has not finished its share of the backtest")

// Start lets other nodes run their backtests here.
func (s *Backtests) Start() {
	if s.Tasks != nil {
		s.Tasks.HandleTask(backtestTask, s.serveShare)
	}
}

// spread is [backtest.Query.Spread].
func (b *backtestCall) spread(ctx context.Context, merge func(*pb.BacktestPart) error) error {
	shares, err := b.shares(ctx)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	for node, shards := range shares {
		group.Go(func() error {
			if node == 0 {
				return b.testShare(ctx, shards, len(shares) > 1, merge)
			}
			return b.askForShare(ctx, node, shards, merge)
		})
	}
	return group.Wait()
}

// shares returns the shards of each node, with 0 for this one.
func (b *backtestCall) shares(ctx context.Context) (map[uint64][]scan.Hashes, error) {
	all, q := b.Scanner.Shards(), &b.query
	alone := map[uint64][]scan.Hashes{0: all}
	if b.Tasks == nil || b.alone {
		return alone, nil
	}
	shares := map[uint64][]scan.Hashes{}
	for i, hashes := range all {
		node := b.Tasks.OtherLeader(uint64(i + 1))
		shares[node] = append(shares[node], hashes)
	}
	if len(shares) == 1 || len(q.Event.Labels) == 0 {
		return shares, nil
	}
	// Only the first event with an id gets its labels, and a node cannot see the others.
	unique, err := b.events.HasUniqueIDs(ctx, q.App.Active.Spec, q.Event.Name)
	if !unique {
		return alone, err
	}
	return shares, nil
}

func (b *backtestCall) output() backtest.Output {
	out := backtest.Output{Label: b.label, WithEdited: b.request.WithEdited, NoEstimate: b.request.NoEstimate}
	if b.request.WithChanged { // a share passes them on for sorting instead
		out.Changed = func(*appv1.ChangedDecision) error { return nil }
	}
	return out
}

func (b *backtestCall) testShare(ctx context.Context, shards []scan.Hashes, partial bool,
	emit func(*pb.BacktestPart) error,
) error {
	share := backtest.Share{Partial: partial, ForEach: b.onAllCPUs, Emit: emit}
	for _, hashes := range shards {
		share.Sources = append(share.Sources, b.events.Part(hashes))
	}
	return backtest.TestShare(ctx, b.query, b.events, b.output(), share)
}

func (s *Backtests) onAllCPUs(ctx context.Context, n int, work func(context.Context, int) error) error {
	defer pace.Resume(ctx) // the workers pay for themselves
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i := range n {
		group.Go(func() error { return work(pace.With(ctx, s.Budget), i) })
	}
	return group.Wait()
}

func (b *backtestCall) askForShare(ctx context.Context, node uint64, shards []scan.Hashes,
	merge func(*pb.BacktestPart) error,
) error {
	task := &pb.BacktestTask{Request: b.request, Release: version.Number(), Revision: b.events.App.State.Revision}
	for _, hashes := range shards {
		task.Hashes = append(task.Hashes, hashes.First, hashes.Last)
	}
	request, err := task.MarshalVT()
	if err != nil {
		return err
	}
	var mergeErr error
	err = b.Tasks.RunTask(ctx, node, backtestTask, request, func(result []byte) error {
		part := &pb.BacktestPart{}
		err := part.UnmarshalVT(result)
		if err != nil {
			return err
		}
		b.read.Add(part.Read)
		mergeErr = merge(part)
		return mergeErr
	})
	if err != nil && mergeErr == nil && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", errShareFailed, err)
	}
	return err
}

// serveShare is a [shardcall.Task]. The node that took the call has checked the caller's role.
func (s *Backtests) serveShare(ctx context.Context, request []byte, send func([]byte) error) error {
	task := &pb.BacktestTask{}
	err := task.UnmarshalVT(request)
	if err != nil || task.Request == nil || task.Release != version.Number() || len(task.Hashes)%2 != 0 {
		return errors.New("the backtest is from another release")
	}
	ctx, done, err := s.admit(ctx)
	if err != nil {
		return err
	}
	defer done()
	b := &backtestCall{Backtests: s, request: task.Request}
	err = b.prepare(ctx, func(string) error { return nil })
	if err != nil {
		return err
	}
	if b.events.App.State.Revision != task.Revision {
		return errors.New("the app has changed")
	}
	var shards []scan.Hashes
	for bounds := range slices.Chunk(task.Hashes, 2) {
		shards = append(shards, scan.Hashes{First: bounds[0], Last: bounds[1]})
	}
	var mu sync.Mutex
	return b.testShare(ctx, shards, true, func(part *pb.BacktestPart) error {
		part.Read = b.read.Swap(0)
		result, err := part.MarshalVT()
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		return send(result)
	})
}

// sharedSpace returns [backtest.Query.Reserve] for concurrent sorts.
func sharedSpace(limit int64) func(bytes int64) error {
	var mu sync.Mutex
	space := &sql.TempSpace{Limit: limit}
	return func(bytes int64) error {
		mu.Lock()
		defer mu.Unlock()
		return space.Reserve(bytes)
	}
}
