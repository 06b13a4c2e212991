package peer

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/cluster/directory"
	"github.com/granary-dev/granary/internal/cluster/linkhealth"
)

func TestUnansweredProbesAreNoStallDuringAnUpgrade(t *testing.T) {
	monitor := linkhealth.New(1, 1)
	monitor.Tick(time.Now().Add(-time.Minute), []linkhealth.Peer{{Node: 2, Linked: true}}, linkhealth.Self{})
	n := &Network{dir: directory.New(nil)}
	n.monitor.Store(monitor)
	for version, want := range map[uint32]bool{clusterversion.Operations - 1: false, clusterversion.Operations: true} {
		n.dir.SetPlacement(&placement.Table{Active: placement.Versions{Cluster: version}})
		if got := n.LinkStalled(2); got != want {
			t.Errorf("cluster version %d: stalled is %v, want %v", version, got, want)
		}
	}
}
