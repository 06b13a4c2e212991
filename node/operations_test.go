package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/placement"
	operationsv1 "github.com/granary-dev/granary/proto/granary/operations/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func (c *three) operations(by int) operationsv1.OperationsServiceClient {
	return operationsv1.NewOperationsServiceClient(dialProcess(c.t, c.procs[by]))
}

func (c *three) awaitSoleLeader(i int) {
	c.t.Helper()
	c.await(fmt.Sprintf("n%d leads every group", i+1), func(n *Node) bool {
		return n.engine.Node != c.id(i) || len(n.dir.Groups().Led) == c.shards+1 && n.Leads(placement.MetaShard)
	})
}

func TestOperatorPlacesLeaders(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 4)
		c.change = func(i int, o *ProcessOptions) { o.Cluster.Zone = []string{"a", "b", "far"}[i] }
		c.start(0, 1, 2)
		c.settled(3)
		operations := c.operations(2)
		_, err := operations.SetLeaderZones(t.Context(), &operationsv1.SetLeaderZonesRequest{Zones: []string{"a", "x"}})
		says(t, fmt.Sprint(err), `no node is in zone "x"`, "a, b, far")
		_, err = operations.SetLeaderZones(t.Context(), &operationsv1.SetLeaderZonesRequest{Zones: []string{"a", "b"}})
		c.must(err)
		_, err = operations.CordonNode(t.Context(), &operationsv1.CordonNodeRequest{Node: "n1"})
		c.must(err)
		says(t, c.status(2).String(), "(n1) is cordoned", "leader_zones")
		c.awaitSoleLeader(1)
		c.count(0, 0, 20)

		c.kill(1)
		c.awaitSoleLeader(2)
		_, err = operations.CordonNode(t.Context(), &operationsv1.CordonNodeRequest{Node: "n1", Uncordon: true})
		c.must(err)
		c.awaitSoleLeader(0)
		if got := c.total(0); got != 20 {
			t.Errorf("%d events are stored, want 20", got)
		}
	})
}

func TestLastBackupOutlastsARestart(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for _, standalone := range []bool{false, true} {
			r := newUpgradeRig(t, 1)
			r.standalone = standalone
			r.restart(1, false, 0)
			record := func(at time.Time) {
				_, err := r.operations(0).RecordBackup(t.Context(), &operationsv1.RecordBackupRequest{Time: timestamppb.New(at)})
				r.must(err)
			}
			if got := r.lastBackupMetric(); got != 0 {
				t.Errorf("standalone=%v: the metric is %d without a backup", standalone, got)
			}
			record(time.Now().Add(24 * time.Hour))
			if got := r.status(0).GetLastBackup().AsTime(); time.Since(got).Abs() > time.Hour {
				t.Errorf("standalone=%v: a backup from the future is recorded at %v", standalone, got)
			}
			const at = 1_700_000_000
			record(time.Unix(at, 0))
			r.restart(1, false, 0)
			r.await("the metric has the backup", func(*Node) bool { return r.lastBackupMetric() == at })
		}
	})
}

// lastBackupMetric returns -1 if the first node lacks the metric.
func (c *three) lastBackupMetric() int64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.procs[0].node.Collector())
	families, err := registry.Gather()
	c.must(err)
	for _, f := range families {
		if f.GetName() == "granary_last_backup_timestamp_seconds" {
			return int64(f.GetMetric()[0].GetGauge().GetValue())
		}
	}
	return -1
}
