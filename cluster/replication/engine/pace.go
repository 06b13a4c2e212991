package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/internal/retry"
)

// streamStepPause spaces a shard's floor steps beside streams, which do not shrink the admission budget.
const streamStepPause = 25 * time.Millisecond

// shardPacer implements [actors.Pacer]. It waits for admission on another goroutine, and then wakes the worker.
type shardPacer struct {
	*worker
	requested bool // owned by the worker
	granted   atomic.Bool
}

func (p *shardPacer) Contended() bool { return p.engine.Admission.Contended() }

func (p *shardPacer) Admit(cost int) bool {
	if p.granted.Swap(false) {
		p.requested = false
		return true
	}
	if !p.requested {
		p.requested = true
		p.engine.Tasks.Go(func(ctx context.Context) {
			_ = p.engine.Admission.Wait(ctx, admission.Storage, cost) // it fails only when the node stops
			if !p.Contended() && !p.engine.Archiver.UnderPressure() {
				retry.Sleep(ctx, streamStepPause)
			}
			p.granted.Store(true)
			p.wake.Notify()
		})
	}
	return false
}

// archiverBudget charges less as sealing falls behind, and nothing while a disk is full.
type archiverBudget struct {
	*admission.Controller
	engine *Engine
}

func (b archiverBudget) Contended() bool {
	return b.Controller.Contended() || b.engine.debt.streaming.Load()
}

func (b archiverBudget) Spend(ctx context.Context, cpu time.Duration) {
	switch debt := b.engine.SealingDebt(); {
	case b.engine.Archiver.UnderPressure():
	case b.Controller.Contended():
		b.SpendAs(ctx, admission.Storage, archiver.Discount(cpu, debt))
	case b.engine.debt.streaming.Load():
		retry.Sleep(ctx, archiver.StreamPause(cpu, debt))
	}
}
