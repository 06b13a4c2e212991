package timer_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/granary-dev/granary/grains/app/timer"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const wait = 5

func add(s *pb.Timers, id uint64, at int64, starts bool) {
	in := &pb.TimerInput{Id: id, Time: at}
	if starts {
		in.Deadline, in.Record = at+wait, &pb.RecordRef{}
	}
	timer.Apply(s, &pb.TimerSignal{Input: in})
}

func pending(s *pb.Timers) (times []int64) {
	for _, in := range timer.Pending(s) {
		times = append(times, in.Time)
	}
	return times
}

func TestOrderOfArrivalDoesNotMatter(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := &pb.Timers{}
		var started, cancelled [120]bool
		for id := range uint64(25) {
			at, starts := random.Int64N(100), random.IntN(4) > 0
			started[at] = started[at] || starts
			cancelled[at] = cancelled[at] || !starts
			add(s, id+1, at, starts)
			add(s, id+1, at, starts)
		}
		var want []int64
		for at := range int64(100) {
			if started[at] && !slices.Contains(slices.Concat(started[at+1:at+wait+1], cancelled[at:at+wait+1]), true) {
				want = append(want, at)
			}
		}
		if got := pending(s); !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

func TestBusyKeyKeepsTheCancellationOfAFormerTimer(t *testing.T) {
	const former = 7
	s := &pb.Timers{}
	add(s, 1, 1, true)
	for at := int64(2); at <= 1000; at++ {
		timer.Apply(s, &pb.TimerSignal{Input: &pb.TimerInput{Id: uint64(at), Time: at, Former: former}})
	}
	inputs := s.Timers[0].Inputs
	if got := pending(s); !slices.Equal(got, []int64{1}) || len(inputs) != 66 {
		t.Errorf("got %v pending of %d inputs", got, len(inputs))
	}
	if !timer.WasCancelled(s, "", inputs[0], []int64{former}) || timer.WasCancelled(s, "", inputs[0], []int64{8}) {
		t.Error("the cancellation does not depend on the restored timer")
	}
}

func TestBusyKeyKeepsOnlyWhatMayFire(t *testing.T) {
	s := &pb.Timers{}
	add(s, 1, 1, true)
	for at := int64(100); at <= 10_000; at++ {
		add(s, uint64(at), at, true)
	}
	add(s, 2, 500, true) // the inputs that cancel it were dropped
	if got, n := pending(s), len(s.Timers[0].Inputs); !slices.Equal(got, []int64{1, 10_000}) || n != 65 {
		t.Errorf("got %v pending of %d inputs", got, n)
	}
}
