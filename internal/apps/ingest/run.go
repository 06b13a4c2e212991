package ingest

import (
	"cmp"
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
)

// step is an event of a run.
type step struct {
	batch           *Batch
	index, position int
	row             plan.Row
	done            bool
}

func (s *step) event() *actors.Event   { return &s.batch.events[s.index] }
func (s *step) result() *actors.Result { return &s.batch.results[s.index] }

func byPosition(a, b *step) int { return cmp.Compare(a.position, b.position) }

// commitSteps commits events of mixed types, in waves if they need an order.
func commitSteps(ctx context.Context, steps []*step, inOrder bool) error {
	for len(steps) > 0 {
		b := &orderedBatch{Batch: steps[0].batch, rows: make([]plan.Row, len(steps[0].batch.events))}
		var indexes []int
		for ; len(steps) > 0 && steps[0].batch == b.Batch; steps = steps[1:] {
			if s := steps[0]; !s.done {
				indexes, b.rows[s.index] = append(indexes, s.index), s.row
			}
		}
		b.waves = [][]int{indexes}
		if inOrder && b.routed.Decider != nil {
			b.waves = b.inWaves(indexes, waves{})
		}
		for len(b.waves) > 0 {
			b.startWave(ctx)
			b.AwaitCommit(ctx)
			if inOrder {
				b.err = b.finishWave(ctx, b.awaitEntities)
			}
			if b.err != nil {
				return b.err
			}
		}
	}
	return nil
}
