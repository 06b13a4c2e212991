package actors_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// counts projects the carts whose keys start with "p".
type counts struct {
	byKey map[string]uint64
	sets  int
}

func (c *counts) Set(_ int64, key string, state proto.Message) {
	c.sets++
	delete(c.byKey, key)
	if state != nil {
		c.byKey[key] = state.(*probev1.Reply).Count
	}
}

func (*counts) Due(int64, int) []string { return nil }

func init() {
	actors.RegisterPeek("counts", func(p actors.Peeker, request []byte) (_ []byte, err error) {
		id := actors.ProjectionID{Name: "counts", Version: uint64(len(request))}
		x := p.Projector(id)
		if x == nil {
			x, err = p.Project(id, "cart", "p", &counts{byKey: map[string]uint64{}})
		}
		if err != nil {
			return nil, err
		}
		behind, err := x.Refresh()
		c := x.Projection.(*counts)
		return fmt.Appendf(nil, "keys=%d p0=%d sets=%d behind=%t unreadable=%d.", len(c.byKey), c.byKey["p0"], c.sets,
			behind, x.Unreadable()), err
	})
}

func readCounts() *actors.Read { return &actors.Read{Call: &actors.Call{Method: "counts"}} }

func (r *rig) wantProjected(want string) {
	r.t.Helper()
	read := readCounts()
	r.step(read)
	r.contains(string(read.Call.Response), want)
}

func TestProjectionScansOnceAndFollowsChanges(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	batch := r.commands("other", "add 1")
	for i := range 4200 { // more than a page
		batch.Events = append(batch.Events, r.event(fmt.Sprint("p", i), command("add 1")))
	}
	r.step(batch)
	r.restart(cart(1))
	r.wantProjected("sets=128 behind=true")
	r.wantProjected("keys=4200 p0=1 sets=4200 behind=false")
	r.wantResident(0)

	r.tell(actors.Folded, "p0", "add 1", "add 1")
	r.tell(actors.Folded, "other", "add 1")
	r.step(r.deletion("p1", actors.Folded))
	r.wantProjected("keys=4199 p0=3 sets=4202 behind=false")

	r.w.now += (25 * time.Hour).Microseconds()
	r.step(actors.Idle{})
	r.wantProjected("sets=128 behind=true")
}

func TestProjectionAndUncommittedTurns(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.step(r.commands("p0", "add 1"), readCounts())
	r.wantProjected("keys=1 p0=1 ")

	for _, in := range []any{r.commands("p0", "add 10"), readCounts()} {
		r.must(r.shard.Step(r.w.now, in, &actors.Effects{}))
	}
	r.step(actors.Lead{Term: 1, Round: 2}) // the turn is lost
	r.step(r.commit(nil))
	r.wantProjected("keys=1 p0=1 ")
}

func TestProjectionOutlivesAnotherVersionWhileItIsRead(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	readOther := func() { r.step(&actors.Read{Call: &actors.Call{Method: "counts", Request: []byte("x")}}) }
	r.tell(actors.Folded, "p0", "add 1")
	r.wantProjected("sets=1 ")
	r.tell(actors.Folded, "p0", "add 1")
	readOther()
	r.wantProjected("sets=2 ")
	r.w.now += (2 * time.Minute).Microseconds()
	readOther()
	r.wantProjected("sets=1 ")
}

func TestProjectionReportsSuspendedGrains(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "p0", "add 1", "add 1")
	r.restart(cart(2))
	r.wantProjected("unreadable=1.")
	r.step(r.deletion("p0", actors.Folded))
	r.wantProjected("unreadable=0.")
}
