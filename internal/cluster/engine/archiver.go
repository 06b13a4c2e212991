package engine

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/cluster/admission"
	"github.com/granary-dev/granary/internal/cluster/archiver"
	"github.com/granary-dev/granary/internal/cluster/expiry"
	"github.com/granary-dev/granary/internal/cluster/tasks"
	"github.com/granary-dev/granary/internal/segment"
	"github.com/granary-dev/granary/internal/storage/retention"
)

const (
	// segmentCacheBytes holds the decoded blocks and indexes of recently read segments.
	segmentCacheBytes = 32 << 20
	// cpusPerSealer lets sealing keep up: compressing the log costs about as much CPU as writing it.
	cpusPerSealer = 2
	// policyTimeout keeps the shard that stores the retention policies from holding up the others.
	policyTimeout = 5 * time.Second
	// enforceTimeout limits the deletions that one pass makes or forwards. The next attempt continues them.
	enforceTimeout = 5 * time.Minute
)

// OpenArchiver completes cfg and creates the archiver. It must be called after Open and before Start.
func (e *Engine) OpenArchiver(cfg archiver.Config, router routing.Router) {
	cfg.Node, cfg.Store, cfg.Replicas, cfg.Directory, cfg.Logger = e.Node, e.Store, e.Set, e.Directory, e.Logger
	cfg.Random, cfg.Sealers = rand.Uint64, runtime.GOMAXPROCS(0)/cpusPerSealer
	cfg.WithTimeout, cfg.Problems = context.WithTimeout, &e.Problems
	cfg.Post = func(shard uint64, input any) { e.Get(shard).Post(input) }
	cfg.Admit = func(ctx context.Context, urgent bool, bytes int) error {
		if urgent {
			return e.Admission.Wait(ctx, admission.Recovery, bytes)
		}
		return e.Admission.Wait(ctx, admission.Maintenance, archiver.Discount(bytes, e.SealingDebt()))
	}
	b := broker.New(cfg.Catalog, router, broker.SystemClock{})
	b.Now, b.Problems = func() time.Time { return time.UnixMicro(e.Directory.Now()) }, &e.Problems
	e.timekeeper = e.newTimekeeper(b)
	cfg.Time = func(ctx context.Context) (int64, error) {
		ctx, cancel := context.WithTimeout(ctx, policyTimeout)
		defer cancel()
		limits, err := b.Limits(ctx)
		if err != nil {
			return 0, err
		}
		return limits.Time(), nil
	}
	cfg.Policies = func(ctx context.Context) (retention.Policies, error) {
		ctx, cancel := context.WithTimeout(ctx, policyTimeout)
		defer cancel()
		registry, err := expiry.Registry(ctx, router, cfg.Catalog)
		return registry.GetPolicies(), err
	}
	cfg.DeleteIdle = func(ctx context.Context, shard uint64, p retention.Policies, now int64) error {
		ctx, cancel := context.WithTimeout(ctx, enforceTimeout)
		defer cancel()
		_, err := expiry.DeleteIdle(ctx, router, shard, p, now)
		return err
	}
	cfg.Forward = func(ctx context.Context, shard uint64, due []retention.Erasure) error {
		ctx, cancel := context.WithTimeout(ctx, enforceTimeout)
		defer cancel()
		return expiry.Forward(ctx, router, shard, due)
	}
	cfg.Messaging = func(
		ctx context.Context, shard uint64, p retention.Policies, now int64,
	) (retention.Policies, map[string]retention.Filter, error) {
		counting, stop := context.WithTimeout(ctx, enforceTimeout)
		defer stop()
		if err := b.SkipExpired(counting, shard, p, now); err != nil {
			return nil, nil, err
		}
		readCtx, cancelRead := context.WithTimeout(ctx, policyTimeout)
		defer cancelRead()
		policies, filters, err := b.Retention(readCtx, shard, now)
		ctx, cancel := context.WithTimeout(ctx, enforceTimeout)
		defer cancel()
		return policies, filters, errors.Join(err, expiry.DeleteOrphans(ctx, router, shard, filters))
	}
	cfg.Topics = func(ctx context.Context, grains []string) []string {
		ctx, cancel := context.WithTimeout(ctx, policyTimeout)
		defer cancel()
		return b.TopicsOf(ctx, grains)
	}
	e.Archiver = archiver.New(cfg)
	e.Store.SetArchive(e.Archiver.Store(), segment.NewCache(segmentCacheBytes))
}

func (e *Engine) startArchiver() {
	e.Tasks.Go(e.keepTime)
	for _, task := range e.Archiver.Tasks() {
		e.Tasks.Go(func(ctx context.Context) {
			for pause := archiver.BusyInterval; tasks.Sleep(ctx, pause); {
				if pause = archiver.Interval; task(ctx) {
					pause = archiver.BusyInterval
				}
			}
		})
	}
}

type sealingDebt struct {
	archiver.Debt
	latest atomic.Uint64 // bits of a float64
}

// CheckSealing updates [Engine.SealingDebt]. One goroutine must call it every second.
func (e *Engine) CheckSealing() { e.debt.latest.Store(math.Float64bits(e.debt.Sample(e.Archiver))) }

// SealingDebt returns the last sample of [archiver.Debt].
func (e *Engine) SealingDebt() float64 { return math.Float64frombits(e.debt.latest.Load()) }
