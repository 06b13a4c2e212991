package reconciler

import (
	"testing"
	"time"
)

func TestTransfersAreBatched(t *testing.T) {
	b := batch{pause: 10 * time.Second}
	for _, step := range []struct {
		second             int64
		pending, busy, due bool
	}{
		{second: 0},
		{second: 10, pending: true}, // lingers for the rest of the plan
		{second: 11, pending: true},
		{second: 12, pending: true, due: true},
		{second: 30, pending: true, busy: true},
		{second: 39, pending: true}, // pauses after the last batch
		{second: 41, pending: true, due: true},
		{second: 60, pending: true},
		{second: 61},
		{second: 70, pending: true}, // lingers anew
	} {
		if got := b.due(time.Unix(step.second, 0), step.pending, step.busy); got != step.due {
			t.Errorf("%+v: got %t", step, got)
		}
	}
}
