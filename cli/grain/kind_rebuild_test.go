package grain

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// leaderless replays ten events and then fails, always at the same position.
type leaderless struct {
	granaryv1.UnimplementedRepairServiceServer
}

func (leaderless) RebuildKind(_ *granaryv1.RebuildKindRequest, s granaryv1.RepairService_RebuildKindServer) error {
	_ = s.Send(&granaryv1.RebuildKindResponse{Version: 2, Events: 10, ResumeToken: "half"})
	return status.Error(codes.Unavailable, "no leader")
}

func TestRebuildGivesUpWithoutProgress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	granaryv1.RegisterRepairServiceServer(server, leaderless{})
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	conn, err := (&cli.Target{Addresses: []string{l.Addr().String()}}).Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a := &cli.App{Err: io.Discard}
	total, _ := followRebuild(ctx, a, conn, &granaryv1.RebuildKindRequest{}, 1500*time.Millisecond)
	if total.Events != 20 {
		t.Errorf("%d attempts, want 2", total.Events/10)
	}
}
