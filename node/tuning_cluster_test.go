package node

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestTuningIsReportedForEveryNode(t *testing.T) {
	c := newThree(t, 3, 8)
	c.change = func(i int, o *ProcessOptions) {
		o.Tuning = []TuningOptions{{LatencyGoal: time.Second}, {BatchSize: 32 << 10}, {}}[i]
	}
	c.start(0, 1, 2)
	c.settled(3)
	conn, err := grpc.NewClient(c.procs[2].Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stop := c.callers(0, 16)
	nodes := map[string]*v1.NodeTuning{}
	c.await("a finished trial is reported", func(*Node) bool {
		r, _ := v1.NewTuningServiceClient(conn).GetTuning(t.Context(), &v1.GetTuningRequest{})
		for _, n := range r.GetNodes() {
			nodes[n.Name] = n
		}
		r1 := nodes["n1"].GetReport()
		return r1.GetTrials() > 0 && r1.GetCommitP99Seconds() > 0 && nodes["n2"].GetReport() != nil
	})
	stop()
	if n := nodes["n2"]; n.State != v1.TuningState_TUNING_STATE_FIXED || n.Report.BatchSizeBytes != 32<<10 {
		t.Errorf("node with a pin: %v", n)
	}
	if n := nodes["n3"]; n.State != v1.TuningState_TUNING_STATE_OFF || n.Report != nil {
		t.Errorf("node without tuning: %v", n)
	}

	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(c.procs[0].node.Collector())
	families, err := registry.Gather()
	for _, f := range families {
		if strings.HasSuffix(f.GetName(), "tuning_trials_total") && f.Metric[0].Counter.GetValue() > 0 {
			return
		}
	}
	t.Errorf("the metrics show no trial: %v", err)
}
