package faults

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/grains/app/dropped"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestDroppedNamesAreMergedBoundedAndForgotten(t *testing.T) {
	s := &pb.Faults{}
	Add(s, &pb.FaultReport{Event: "pay", Dropped: []string{"cvc", "note"}}, day)
	Add(s, &pb.FaultReport{Event: "pay", Dropped: []string{"cvc", "pan"}}, 2*day)
	Add(s, &pb.FaultReport{Event: "pay"}, 3*day)
	got := fmt.Sprint(Dropped(s, "pay", []string{"ip"}, 3*day), Dropped(s, "pay", nil, day+keepDropped))
	if got != "[note cvc pan ip] [cvc pan]" {
		t.Errorf("got %s", got)
	}
	for i := range 2 * dropped.MaxNames {
		Add(s, &pb.FaultReport{Event: "pay", Dropped: []string{fmt.Sprint(i)}}, 4*day)
	}
	if n := len(s.Events[0].Dropped); n != dropped.MaxNames {
		t.Errorf("got %d names", n)
	}
}
