package plan

import (
	"fmt"
	"testing"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestSharedRowIsParsedOnce(t *testing.T) {
	e, edited := compileText(t, nested).Event("e"), compileText(t, nested).Event("e")
	m := &pb.Event{Type: "e", Json: `{"card":"ada","cents":1000}`}
	want := fmt.Sprint(e.Read(m.Json))
	e.ReadShared(m)
	if n := testing.AllocsPerRun(10, func() { e.ReadShared(m) }); n > 0 {
		t.Errorf("a shared row costs %v allocations", n)
	}

	shared := Row{"shared"}
	e.Share(m, shared)
	if got := fmt.Sprint(edited.readLast(nil, m)); got != want {
		t.Errorf("another version reads %s, want %s", got, want)
	}
	taken := e.readLast(nil, m)
	if taken[0] != "shared" || &taken[0] == &shared[0] {
		t.Errorf("the turn reads %v, want a copy of the shared row", taken)
	}
	if got := fmt.Sprint(e.readLast(nil, m)); got != want {
		t.Errorf("the row outlasts its turn: %s", got)
	}
}
