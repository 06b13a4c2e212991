package entitykind

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestHoldsAreSpentOnlyOnceNothingIsPending(t *testing.T) {
	s, c := &pb.Entity{}, &grains.Served{Now: time.UnixMicro(1000)}
	h := holdsOf(c, s)
	for _, token := range []uint64{1, 2} {
		h.add(s, &pb.EvaluateRequest{Token: token, Started: 1000, Samples: []byte{1}}, c.Now)
	}
	for _, token := range []uint64{1, 2} {
		if h.Spent(c, s) {
			t.Fatalf("the hold of event %d would be lost", token)
		}
		noteArrival(s, token, 1000)
		c.Seq++
	}
	if !h.Spent(c, s) {
		t.Error("the holds outlast their events")
	}
	Bypass(c, s, false)
	if h.Spent(c, s) {
		t.Error("the bypass would be lost")
	}
}
