package engine

import (
	"context"
	"math"
	"math/rand/v2"
	"runtime"
	"sync/atomic"

	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/persistence/segment"
)

const (
	// segmentCacheBytes holds the decoded blocks and indexes of recently read segments.
	segmentCacheBytes = 32 << 20
	// cpusPerSealer lets sealing keep up: compressing the log costs about as much CPU as writing it.
	cpusPerSealer = 2
	// streamingTurns per second tell a stream from the reminders of an idle node.
	streamingTurns = 100
)

// OpenArchiver completes cfg and creates the archiver. It must be called after Open and before Start.
func (e *Engine) OpenArchiver(cfg archiver.Config) {
	cfg.Node, cfg.Store, cfg.Replicas, cfg.Directory, cfg.Logger = e.Node, e.Store, e.Set, e.Directory, e.Logger
	cfg.Random, cfg.Sealers = rand.Uint64, runtime.GOMAXPROCS(0)/cpusPerSealer
	cfg.WithTimeout, cfg.Problems = context.WithTimeout, &e.Problems
	cfg.Post = func(shard uint64, input any) { e.Get(shard).Post(input) }
	cfg.Admit = func(ctx context.Context, urgent bool, bytes int) error {
		defer pace.Resume(ctx)
		if urgent {
			return e.Admission.Wait(ctx, admission.Recovery, bytes)
		}
		pace.Yield(ctx)
		return e.Admission.Wait(ctx, admission.Storage, archiver.Discount(bytes, e.SealingDebt()))
	}
	e.Archiver = archiver.New(cfg)
	e.Store.SetArchive(e.Archiver.Store(), segment.NewCache(segmentCacheBytes))
}

func (e *Engine) startArchiver() {
	for _, task := range e.Archiver.Tasks() {
		e.Tasks.Go(func(ctx context.Context) {
			for pause := archiver.BusyInterval; retry.Sleep(ctx, pause); {
				busy := task(pace.With(ctx, archiverBudget{e.Admission, e}))
				pause = e.ArchiveInterval
				if busy {
					pause = archiver.BusyInterval
				}
			}
		})
	}
}

type sealingDebt struct {
	archiver.Debt
	latest    atomic.Uint64 // bits of a float64
	turns     uint64        // at the last check
	streaming atomic.Bool
}

// PaceStorage updates [Engine.SealingDebt], and paces flushes and compactions beside client work. One goroutine must
// call it every second.
func (e *Engine) PaceStorage() {
	e.debt.latest.Store(math.Float64bits(e.debt.Sample(e.Archiver)))
	turns := e.Stats().Turns
	e.debt.streaming.Store(turns >= e.debt.turns+streamingTurns)
	e.debt.turns = turns
	if e.debt.streaming.Load() || e.Admission.Contended() {
		e.Store.PaceTables()
	}
}

// SealingDebt returns the last sample of [archiver.Debt].
func (e *Engine) SealingDebt() float64 { return math.Float64frombits(e.debt.latest.Load()) }
