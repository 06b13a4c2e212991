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
	// RequeueAfter repeats a TimerDue, whose record may have expired or been skipped after a restore.
	RequeueAfter = time.Hour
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
	if in.Record == nil {
		return false
	}
	for _, next := range t.Inputs[i+1:] {
		if next.Former == 0 {
			return next.Time > in.Deadline
		}
	}
	return true
}

// FirstOfEachQueue returns the pending input that is due first in each queue.
func FirstOfEachQueue(s *pb.Timers) (first []*pb.TimerInput) {
	for _, in := range Pending(s) {
		i := slices.IndexFunc(first, func(other *pb.TimerInput) bool { return other.Queue == in.Queue })
		if i < 0 {
			first = append(first, in)
		} else if Due(in) < Due(first[i]) {
			first[i] = in
		}
	}
	return first
}

// WasCancelled reports whether one of the former timers that a timer has restored has cancelled its pending input.
func WasCancelled(s *pb.Timers, name string, in *pb.TimerInput, restored []int64) bool {
	inputs := find(s, name).Inputs
	cancels := func(next *pb.TimerInput) bool {
		return next.Time <= in.Deadline && slices.Contains(restored, next.Former)
	}
	return slices.ContainsFunc(inputs[slices.Index(inputs, in)+1:], cancels)
}

// IsTooLate reports whether a signal would have started its timer, had the key kept the inputs of that time.
func IsTooLate(s *pb.Timers, signal *pb.TimerSignal) bool {
	return signal.Input.GetRecord() != nil && signal.Input.Time < find(s, signal.Name).GetFloor()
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
	hasID := func(in *pb.TimerInput) bool { return in.Id == id }
	i := slices.IndexFunc(t.Inputs, func(in *pb.TimerInput) bool {
		return hasID(in) && in.Former == signal.Input.GetFormer()
	})
	switch {
	case i < 0 && signal.Input != nil && !isMove(signal.Input):
		insert(t, signal.Input)
	case i >= 0 && isMove(signal.Input):
		t.Inputs[i].Queue = signal.Input.Queue
	case i >= 0 && signal.Fired != 0:
		t.Inputs[i].Record = nil
	case signal.Retracted != 0:
		t.Inputs = slices.DeleteFunc(t.Inputs, hasID)
	}
	trim(t)
}

// isMove reports whether an input, which may be nil, only gives a known one another queue.
func isMove(in *pb.TimerInput) bool { return in.GetQueue() != "" && in.Record == nil }

func find(s *pb.Timers, name string) *pb.Timer {
	for _, t := range s.Timers {
		if t.Name == name {
			return t
		}
	}
	return nil
}

func named(s *pb.Timers, name string) *pb.Timer {
	if find(s, name) == nil {
		s.Timers = append(s.Timers, &pb.Timer{Name: name})
	}
	return find(s, name)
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
	own := &pb.TimerInput{Id: in.Id, Time: in.Time, Deadline: in.Deadline, Record: in.Record, Queue: in.Queue,
		Former: in.Former}
	if in.Time < t.Floor { // a dropped input may have cancelled it
		own.Record = nil
	}
	t.Inputs = slices.Insert(t.Inputs, i, own)
}

// trim drops the oldest inputs, except for the pending ones and what would cancel those after a rollback.
func trim(t *pb.Timer) {
	old, kept := max(0, len(t.Inputs)-keptInputs), 0
	for i, in := range t.Inputs[:old] {
		if isPending(t, i) || in.Former != 0 && isFirstToCancel(t.Inputs[:kept], in) {
			t.Inputs[kept] = in
			kept++
		} else {
			t.Floor = max(t.Floor, in.Time)
		}
	}
	t.Inputs = slices.Delete(t.Inputs, kept, old)
}

// isFirstToCancel reports whether no other input of its former timer would cancel the last pending one before it.
func isFirstToCancel(earlier []*pb.TimerInput, in *pb.TimerInput) bool {
	for _, other := range slices.Backward(earlier) {
		if other.Former == 0 || other.Former == in.Former {
			return other.Former == 0 && in.Time <= other.Deadline
		}
	}
	return false
}
