package queue

import (
	"testing"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

func TestPauseCountsNoAttemptAndGrantsNoLease(t *testing.T) {
	m := newModel(t)
	m.journal = [][]uint32{{1, 1, 2}}
	lease := m.run(m.prepare(3, 1)).Id
	late := m.prepare(3, 1)
	m.run(&brokerv1.Pause{Lease: lease, Ranges: Ranges{1, 3}, Reason: "gone"})
	m.run(&brokerv1.Ack{Lease: lease, Ranges: Ranges{3, 4}})
	if granted := m.run(late); granted.Id != 0 || NewPlan(m.state, m.now, "", 3).Ready != 0 {
		t.Errorf("a paused subscription granted %v", granted)
	}
	m.run(&brokerv1.Resume{})
	if spans := m.run(late).Spans; len(spans) != 1 || len(spans[0].Sizes) != 2 || spans[0].Failures != 0 {
		t.Errorf("got %v, want two messages without failures", spans)
	}
}

func TestAdvanceIgnoresAnEarlierPosition(t *testing.T) {
	p := &brokerv1.Producer{}
	for i, c := range []struct {
		sequence, wantSequence uint64
		wantEpoch              int32
	}{{5, 5, 0}, {4, 5, 0}, {5, 5, 2}, {9, 9, 3}} {
		result := advance(nil, p, &brokerv1.Advance{Produce: &brokerv1.Produce{}, Sequence: c.sequence,
			Checkpoint: &brokerv1.Checkpoint{LeaderEpoch: int32(i)}})
		if result.Id != c.wantSequence || p.LastSequence != c.wantSequence || p.Checkpoint.LeaderEpoch != c.wantEpoch {
			t.Errorf("step %d: got %v with %v", i, result, p)
		}
	}
}
