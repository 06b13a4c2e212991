package replica

import (
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func TestAcksWaitForTheNextInput(t *testing.T) {
	l, wakes := newLeader(t), 0
	l.wake = func() { wakes++ }
	expect := func(what string, want int, inputs ...any) {
		t.Helper()
		wakes = 0
		for _, in := range inputs {
			l.Post(in)
		}
		if wakes != want {
			t.Errorf("%s: %d wake-ups, want %d", what, wakes, want)
		}
	}
	send := func() *actors.Ack {
		l.run(l.batch(0, &probev1.Passed{Token: "x"}))
		return &actors.Ack{From: l.set.Table().Shard("", "mirror", "relay"), Mark: persistence.Mark{Index: l.last + 1}}
	}
	expect("two acks", 0, send(), send())
	expect("ticks after them", 1, actors.Tick{}, actors.Tick{})
	l.run()
	if l.Status().TakenIn != l.last {
		t.Errorf("delivered through %d of %d", l.Status().TakenIn, l.last)
	}
	ack := send()
	expect("a refusal", 1, &actors.Ack{From: ack.From, Refused: true})
	l.run()
	expect("an ack while a target lags", 1, ack)
}
