// Package timer decides which of a key's events fire its timers. Times are in Unix microseconds.
//
// Invariant: an input fires unless the next one by event time is within its deadline, in whichever order they arrive.
package timer

import (
	"iter"
	"slices"
	"time"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// Memory is how long a key remembers its inputs, and so how late an event may start a timer.
	Memory = 32 * 24 * time.Hour
	// LateGrace follows the arrival of a late event, because its sender may be about to deliver the next one.
	LateGrace = 10 * time.Second
	// keptInputs bounds a busy key's state, apart from the inputs that have yet to fire.
	keptInputs = 64
)

// Due returns the journal time from which an input that still has its record may fire.
func Due(in *pb.TimerInput) int64 {
	wait := in.Deadline - in.Time
	return max(in.Deadline, in.Record.Arrived+min(wait, LateGrace.Microseconds()))
}

// Pending yields the inputs that will fire unless another event intervenes, with the names of their timers.
func Pending(s *pb.Timers) iter.Seq2[string, *pb.TimerInput] {
	return func(yield func(string, *pb.TimerInput) bool) {
		for _, t := range s.Timers {
			for i, in := range t.Inputs {
				if isPending(t, i) && !yield(t.Name, in) {
					return
				}
			}
		}
	}
}

func isPending(t *pb.Timer, i int) bool {
	in := t.Inputs[i]
	return in.Record != nil && (i+1 == len(t.Inputs) || t.Inputs[i+1].Time > in.Deadline)
}

// Settle drops the records of the cancelled inputs that are due. Until then, a retraction can restore them.
func Settle(s *pb.Timers, now int64) {
	for _, t := range s.Timers {
		for i, in := range t.Inputs {
			if in.Record != nil && !isPending(t, i) && Due(in) <= now {
				in.Record = nil
			}
		}
	}
}

// Horizons returns when the last input can be settled, or 0 if all are, and when the key can be forgotten.
func Horizons(s *pb.Timers) (settled, forgotten int64) {
	for _, t := range s.Timers {
		for _, in := range t.Inputs {
			forgotten = max(forgotten, in.Time+Memory.Microseconds())
			if in.Record != nil {
				settled = max(settled, Due(in))
			}
		}
	}
	return settled, forgotten
}

// Apply changes a timer. A repeated signal has no effect.
func Apply(s *pb.Timers, signal *pb.TimerSignal) {
	t := named(s, signal.Name)
	id := signal.Input.GetId() | signal.Fired | signal.Retracted // only one is set
	i := slices.IndexFunc(t.Inputs, func(in *pb.TimerInput) bool { return in.Id == id })
	switch {
	case i < 0 && signal.Input != nil:
		insert(t, signal.Input)
	case i >= 0 && signal.Fired != 0:
		t.Inputs[i].Record = nil
	case i >= 0 && signal.Retracted != 0:
		t.Inputs = slices.Delete(t.Inputs, i, i+1)
	}
	trim(t)
}

func named(s *pb.Timers, name string) *pb.Timer {
	for _, t := range s.Timers {
		if t.Name == name {
			return t
		}
	}
	t := &pb.Timer{Name: name}
	s.Timers = append(s.Timers, t)
	return t
}

// insert keeps the starts of one time in their order of arrival, and before any input that has ended that time.
func insert(t *pb.Timer, in *pb.TimerInput) {
	precedes := func(other *pb.TimerInput) bool {
		return in.Time < other.Time || in.Time == other.Time && other.Record == nil
	}
	i := len(t.Inputs)
	for i > 0 && precedes(t.Inputs[i-1]) {
		i--
	}
	own := &pb.TimerInput{Id: in.Id, Time: in.Time, Deadline: in.Deadline, Record: in.Record}
	if in.Time < t.Floor { // a dropped input may have cancelled it
		own.Record = nil
	}
	t.Inputs = slices.Insert(t.Inputs, i, own)
}

// trim drops the oldest inputs that are not pending.
func trim(t *pb.Timer) {
	old, kept := max(0, len(t.Inputs)-keptInputs), 0
	for i, in := range t.Inputs[:old] {
		if isPending(t, i) {
			t.Inputs[kept] = in
			kept++
		} else {
			t.Floor = max(t.Floor, in.Time)
		}
	}
	t.Inputs = slices.Delete(t.Inputs, kept, old)
}
