package commands

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

type fakeTuning struct {
	v1.UnimplementedTuningServiceServer
}

func (fakeTuning) GetTuning(context.Context, *v1.GetTuningRequest) (*v1.GetTuningResponse, error) {
	return &v1.GetTuningResponse{Nodes: []*v1.NodeTuning{
		{Node: 1, Name: "a", State: v1.TuningState_TUNING_STATE_LEARNING, Report: &v1.TuningReport{
			LatencyGoalSeconds: 0.02, CommitP99Seconds: 0.03, TurnsPerSecond: 12000, Trial: "batch size 16 KiB",
			CommitDelaySeconds: 0.002, CommitDelayReason: "20% lower p99 than with 5ms", BatchSizeBytes: 64 << 10}},
		{Node: 2, State: v1.TuningState_TUNING_STATE_OFF},
		{Node: 3},
	}}, nil
}

func TestTuningCommand(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	v1.RegisterTuningServiceServer(server, fakeTuning{})
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	s := &session{t: t, dir: t.TempDir(), target: l.Addr().String()}
	for line, wants := range map[string][]string{
		"tuning": {"a learning 20.0 ms (missed) 30.0 ms 12,000", "batch size 16 KiB", "2 off", "3 unknown",
			"a commit delay 2.00 ms 20% lower p99 than with 5ms", "background budget unlimited", "--latency-goal"},
		"tuning -o json": {`"commitDelaySeconds": { "value": 0.002, "reason": "20% lower`, `{ "node": 2, "state": "off" }`},
	} {
		got := strings.Join(strings.Fields(s.granary(line+" --target", "")), " ")
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q in it", line, got, want)
			}
		}
	}
}
