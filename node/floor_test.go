package node

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// floorRig runs binaries with two kinds. The old binary has version 1 of both, and the new one version 2. The kind
// "demand" passes for the built-in one, whose floor is 2, and "probe" has no floor above 1, like a user's kind.
type floorRig struct {
	*upgradeRig
	release string
}

func newFloorRig(t *testing.T, nodes int) *floorRig {
	r := &floorRig{upgradeRig: newUpgradeRig(t, nodes)}
	first := r.change
	r.change = func(i int, o *ProcessOptions) {
		first(i, o)
		var err error
		o.Version = r.release
		o.Catalog, err = grains.NewCatalog(versionedKind("probe", r.version), versionedKind("demand", r.version))
		if err != nil {
			t.Error(err)
		}
	}
	return r
}

func (r *floorRig) runOld(release string, nodes ...int) {
	r.t.Helper()
	r.release = release
	r.restart(1, false, nodes...)
}

func (r *floorRig) runNew(nodes ...int) {
	r.t.Helper()
	r.release = "v0.10.0"
	r.restart(2, false, nodes...)
}

// refuseNew returns why the new binary does not run as a node.
func (r *floorRig) refuseNew(node int, hold bool) string {
	r.t.Helper()
	r.kill(node)
	r.release, r.version, r.flag = "v0.10.0", 2, hold
	return refused(r.t, r.options(node))
}

// add sends a grain of a kind an event, and checks the reply that shows the versions which have handled its events.
func (r *floorRig) add(kind, want string) {
	r.t.Helper()
	conn, e := dialProcess(r.t, r.procs[0]), probeWire(r.t, "", 1)
	e.Grain, e.Id = kind+"/1", want
	testkit.SucceedsSoon(r.t, func() error {
		_, err := granaryv1.NewEventServiceClient(conn).
			Publish(r.t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
		return err
	})
	reply, err := granaryv1.NewGrainServiceClient(conn).
		Query(r.t.Context(), &granaryv1.QueryRequest{Grain: e.Grain, Type: "Question"})
	if got := reply.GetJson().AsMap()["by"]; err != nil || got != want {
		r.t.Fatalf("%s: got %q, error %v; want %q", kind, got, err, want)
	}
}

func (r *floorRig) awaitRecordedVersions() {
	r.await("the directory has the cluster's versions", func(n *Node) bool {
		return n.store.Identity().Active.Kinds["demand"] == 1
	})
}

func filesOf(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestFloorIsActiveWhileAMemberIsDown(t *testing.T) {
	t.Parallel()
	r := newFloorRig(t, 3)
	r.runOld("v0.8.0", 0, 1, 2)
	r.add("demand", "v1 counts 1")
	r.add("probe", "v1 counts 1")
	r.kill(2)
	r.runNew(0, 1)
	r.add("demand", "v2 counts 3")
	r.add("probe", "v1 counts 2")

	r.runNew(2)
	r.awaitActive()
	r.add("demand", "v2 counts 5")
	r.add("probe", "v2 counts 4")
}

// Nodes of 0.9.0 have versions below the floor while their own upgrade is unfinished.
func TestRollingUpgradeBelowTheFloorIsRefused(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"v0.8.0", "v0.9.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			r := newFloorRig(t, 3)
			r.runOld(release, 0, 1, 2)
			r.add("demand", "v1 counts 1")
			r.awaitRecordedVersions()
			for range 2 { // a supervisor starts it again
				says(t, r.refuseNew(2, false), "is running another release", "Stop all nodes")
			}
			r.runOld(release, 2)
			r.kill(1)
			r.add("demand", "v1 counts 2")
		})
	}
}

func TestNewNodeIsRefusedByAClusterBelowTheFloor(t *testing.T) {
	t.Parallel()
	r := newFloorRig(t, 2)
	first := r.change
	r.change = func(i int, o *ProcessOptions) {
		first(i, o)
		o.Cluster.Seeds, o.Cluster.Expect = r.gossip[:i], 1-i
	}
	r.runOld("v0.9.0", 0)
	r.hold()
	says(t, r.refuseNew(1, false), "is running another release", "granary upgrade finalize")
}

func TestHoldBelowTheFloorIsRefusedBeforeAnyWrite(t *testing.T) {
	t.Parallel()
	for _, standalone := range []bool{false, true} {
		for flag, remedy := range map[bool]string{true: "without hold_upgrade", false: "granary upgrade finalize"} {
			t.Run(fmt.Sprintf("standalone=%v,flag=%v", standalone, flag), func(t *testing.T) {
				t.Parallel()
				r := newFloorRig(t, 1)
				r.standalone = standalone
				r.runOld("v0.8.0", 0)
				r.add("demand", "v1 counts 1")
				if !flag {
					r.hold()
				}
				r.kill(0)
				before := filesOf(t, r.dirs[0])
				says(t, r.refuseNew(0, flag), "a release before 0.9.0", remedy)
				if !maps.Equal(before, filesOf(t, r.dirs[0])) {
					t.Error("the refused start has changed the data directory")
				}

				r.runOld("v0.8.0", 0)
				_, err := r.tryFinalize()
				if err != nil {
					t.Fatal(err)
				}
				r.runNew(0)
				r.add("demand", "v2 counts 3")
			})
		}
	}
}
