package actorsystem

import (
	"strconv"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
)

// Whoever was registered before is found behind it, and so is who comes later.
func TestThinOut(t *testing.T) {
	system := actor.NewActorSystem()
	props := actor.PropsFromFunc(func(actor.Context) {})
	var pids []*actor.PID
	spawn := func(prefix string) {
		for i := range 100 {
			pid, err := system.Root.SpawnNamed(props, prefix+strconv.Itoa(i))
			if err != nil {
				t.Fatal(err)
			}
			pids = append(pids, pid)
		}
	}
	spawn("before")
	thinOut(system.ProcessRegistry.LocalPIDs)
	spawn("behind")
	for _, pid := range pids {
		if _, ok := system.ProcessRegistry.Get(pid); !ok {
			t.Errorf("%s is not found", pid.GetId())
		}
	}
	if _, err := system.Root.SpawnNamed(props, "before7"); err == nil {
		t.Error("a name is given twice")
	}
	if n := len(system.ProcessRegistry.LocalPIDs.LocalPIDs); n != keptBuckets {
		t.Errorf("%d buckets", n)
	}
}
