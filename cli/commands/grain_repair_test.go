package commands

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

type fakeRepair struct {
	granaryv1.UnimplementedRepairServiceServer
}

func (fakeRepair) Repair(_ context.Context, req *granaryv1.RepairRequest) (*granaryv1.RepairResponse, error) {
	r := &granaryv1.RepairResponse{Seq: 67, BaseSeq: 64, Replayed: 2}
	if req.GetMode() == granaryv1.RepairMode_REPAIR_MODE_RESET {
		r.Replayed, r.Skipped = 0, 2
	}
	if req.GetDryRun() {
		r.Seq = 0
	}
	return r, nil
}

func (fakeRepair) ListSuspended(
	_ context.Context, req *granaryv1.ListSuspendedRequest,
) (*granaryv1.ListSuspendedResponse, error) {
	if req.GetKind() != "" {
		return &granaryv1.ListSuspendedResponse{}, nil
	}
	return &granaryv1.ListSuspendedResponse{Grains: []*granaryv1.SuspendedGrain{{Grain: "cart/1", Reason: "why"}}}, nil
}

func TestGrainRepairCommands(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	granaryv1.RegisterRepairServiceServer(server, fakeRepair{})
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	s := &session{t: t, dir: t.TempDir(), target: l.Addr().String()}
	for line, want := range map[string]string{
		"suspended":                       "cart/1\n  why\n",
		"suspended -o json":               `{"grain":"cart/1","reason":"why"}`,
		"suspended account":               "no suspended grains",
		"repair cart/1":                   "cart/1 repaired at seq 67 from the state at seq 64: 2 events replayed, 0 skipped",
		"repair cart/1 --reset":           "0 events replayed, 2 skipped",
		"repair cart/1 --dry-run":         "would be repaired",
		"repair cart/1 --dry-run -o json": `"seq": 0`,
		"repair cart":                     "exit 2",
	} {
		if got := s.granary("grain "+line+" --target", ""); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q in it", line, got, want)
		}
	}
}
