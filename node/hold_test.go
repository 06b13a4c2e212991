package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	upgradev1 "github.com/granary-dev/granary/proto/granary/upgrade/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// upgradeRig restarts nodes with a version of [versionedCatalog], which stands for a binary.
type upgradeRig struct {
	*three
	version          uint32
	flag, standalone bool
}

var addedByVersion2 = []string{"added version 1", "probe version 2"}

func newUpgradeRig(t *testing.T, nodes int) *upgradeRig {
	r := &upgradeRig{three: newThree(t, nodes, 2)}
	r.change = func(_ int, o *ProcessOptions) {
		o.Catalog, o.HoldUpgrade = versionedCatalog(t, r.version), r.flag
		if nodes == 1 {
			o.Cluster.Seeds = nil
		}
		if r.standalone {
			o.Cluster = ClusterOptions{}
		}
	}
	return r
}

func (r *upgradeRig) restart(version uint32, flag bool, nodes ...int) {
	r.t.Helper()
	r.version, r.flag = version, flag
	for _, i := range nodes {
		r.kill(i)
	}
	r.start(nodes...)
}

func (r *upgradeRig) client() upgradev1.UpgradeServiceClient {
	return upgradev1.NewUpgradeServiceClient(dialProcess(r.t, r.procs[0]))
}

func (r *upgradeRig) hold() {
	r.t.Helper()
	testkit.SucceedsSoon(r.t, func() error {
		_, err := r.client().HoldUpgrade(r.t.Context(), &upgradev1.HoldUpgradeRequest{})
		return err
	})
}

func (r *upgradeRig) tryFinalize() ([]string, error) {
	response, err := r.client().FinalizeUpgrade(r.t.Context(), &upgradev1.FinalizeUpgradeRequest{})
	return response.GetActivated(), err
}

func (r *upgradeRig) finalize() {
	r.t.Helper()
	var activated []string
	testkit.SucceedsSoon(r.t, func() (err error) {
		activated, err = r.tryFinalize()
		return err
	})
	if !slices.Equal(activated, addedByVersion2) {
		r.t.Errorf("activated %q, want %q", activated, addedByVersion2)
	}
	r.awaitActive()
}

func (r *upgradeRig) awaitActive() {
	r.t.Helper()
	r.await("version 2 is active", func(n *Node) bool {
		view := n.admin.View()
		return view.PendingUpgrade == "" && !view.UpgradeHeld
	})
}

// awaitReports returns once the meta leader has had the chance to activate what the nodes have.
func (r *upgradeRig) awaitReports() {
	for range 3 {
		for _, p := range r.procs {
			if c := p.node.cluster; c != nil {
				last := c.control.LastReport()
				testkit.Eventually(r.t, "another report", func() bool { return c.control.LastReport().After(last) })
			}
		}
	}
}

// expectHeld checks what nodes with version 2 report and refuse.
func (r *upgradeRig) expectHeld() {
	r.t.Helper()
	r.awaitReports()
	for i := range r.procs {
		status, err := r.cluster(i).Status(r.t.Context(), &granaryv1.StatusRequest{})
		says(r.t, fmt.Sprint(status, err), "upgrade held until granary upgrade finalize", "upgrade_held",
			"inactive: added version 1, probe version 2")
	}
	e := probeWire(r.t, "", 1)
	e.Grain = "added/1"
	events := granaryv1.NewEventServiceClient(dialProcess(r.t, r.procs[0]))
	_, err := events.Publish(r.t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
	says(r.t, fmt.Sprint(err), "no upgrade is held")
}

// countAndExpect adds an event to a grain, whose reply shows the versions that have handled its events.
func (r *upgradeRig) countAndExpect(want string) {
	r.t.Helper()
	r.count(0, 0, 1)
	queries := granaryv1.NewGrainServiceClient(dialProcess(r.t, r.procs[0]))
	reply, err := queries.Query(r.t.Context(), &granaryv1.QueryRequest{Grain: "probe/p0", Type: "Question"})
	if got := reply.GetJson().AsMap()["by"]; err != nil || got != want {
		r.t.Fatalf("got %q, error %v; want %q", got, err, want)
	}
}

func TestHeldUpgradeOfCluster(t *testing.T) {
	t.Parallel()
	for name, flag := range map[string]bool{"command": false, "flag": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newUpgradeRig(t, 3)
			r.restart(1, false, 0, 1, 2)
			r.countAndExpect("v1 counts 1")
			if !flag {
				r.hold()
			}
			r.restart(2, false, 0, 1)
			testkit.SucceedsSoon(t, func() error {
				_, err := r.tryFinalize()
				if !strings.Contains(fmt.Sprint(err), "(n3) runs another binary") {
					return fmt.Errorf("finalize with an old node: %w", err)
				}
				return nil
			})
			r.restart(2, flag, 2) // one node's flag is enough, also if that node is the last
			r.expectHeld()
			r.restart(2, false, 0, 1, 2)
			r.expectHeld()
			r.countAndExpect("v1 counts 2")

			r.kill(2)
			_, err := r.tryFinalize()
			says(t, fmt.Sprint(err), "(n3) does not respond")
			r.restart(1, false, 0, 1, 2)
			r.countAndExpect("v1 counts 3")

			r.restart(2, flag, 0, 1, 2)
			r.finalize()
			r.countAndExpect("v2 counts 5")
			r.restart(2, flag, 1) // a forgotten flag
			r.awaitReports()
			r.awaitActive()
		})
	}
}

func TestHeldUpgradeOfSingleNode(t *testing.T) {
	t.Parallel()
	for _, standalone := range []bool{false, true} {
		for _, flag := range []bool{false, true} {
			t.Run(fmt.Sprintf("standalone=%v,flag=%v", standalone, flag), func(t *testing.T) {
				t.Parallel()
				r := newUpgradeRig(t, 1)
				r.standalone = standalone
				r.restart(1, flag, 0)
				r.countAndExpect("v1 counts 1")
				if r.procs[0].node.admin.View().UpgradeHeld {
					t.Error("a new node holds an upgrade")
				}
				if !flag {
					r.hold()
				}
				r.restart(2, flag, 0)
				r.expectHeld()
				r.restart(2, false, 0)
				r.expectHeld()
				r.countAndExpect("v1 counts 2")
				r.restart(1, false, 0)
				r.countAndExpect("v1 counts 3")

				r.restart(2, flag, 0)
				r.finalize()
				r.countAndExpect("v2 counts 5")
				r.restart(2, flag, 0) // a forgotten flag
				r.awaitReports()
				r.awaitActive()
				r.countAndExpect("v2 counts 7")
			})
		}
	}
}

func TestHoldOutlastsBootstrap(t *testing.T) {
	t.Parallel()
	r := newUpgradeRig(t, 1)
	r.standalone = true
	r.restart(1, false, 0)
	r.hold()
	r.standalone = false
	r.restart(2, false, 0)
	r.expectHeld()
	r.finalize()
}

func TestStandaloneUpgradeIsAutomatic(t *testing.T) {
	t.Parallel()
	r := newUpgradeRig(t, 1)
	r.standalone = true
	r.restart(1, false, 0)
	r.countAndExpect("v1 counts 1")
	r.restart(2, false, 0)
	r.countAndExpect("v2 counts 3")
}

// A point-in-time restore cuts the journal by time, so it must see when the migration ran.
func TestMigrationHasItsOwnTime(t *testing.T) {
	t.Parallel()
	r := newUpgradeRig(t, 1)
	r.standalone = true
	r.restart(1, false, 0)
	r.countAndExpect("v1 counts 1")
	r.restart(2, true, 0)
	held := time.Now().UnixMicro()
	r.finalize()
	testkit.Eventually(t, "a record from after the hold", func() bool {
		var last int64
		for _, replica := range r.procs[0].node.engine.All() {
			replica.Inspect(t.Context(), func(s *actors.Shard) { last = max(last, s.LastTime()) })
		}
		return last >= held
	})
}
