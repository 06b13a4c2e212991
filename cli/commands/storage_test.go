package commands

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

type fakeStorage struct {
	v1.UnimplementedStorageServiceServer
}

func (fakeStorage) GetStorage(context.Context, *v1.GetStorageRequest) (*v1.GetStorageResponse, error) {
	return &v1.GetStorageResponse{Shards: []*v1.ShardStorage{{Shard: 1, Floor: 4200}},
		Nodes: []*v1.NodeStorage{{Node: 1}, {Node: 2, Problem: "cannot seal shard 1"}}}, nil
}

func (fakeStorage) CompactStorage(_ context.Context, r *v1.CompactStorageRequest) (*v1.CompactStorageResponse, error) {
	return &v1.CompactStorageResponse{Id: 8, Shards: 3, Done: r.Id == 8}, nil
}

func TestStorageCommands(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	v1.RegisterStorageServiceServer(server, fakeStorage{})
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	s := &session{t: t, dir: t.TempDir(), target: l.Addr().String()}
	for line, wants := range map[string][]string{
		"status":                 {"4,200", "cannot seal shard 1", "exit 1"},
		"status -o json":         {`"floor": 4200`, "exit 1"},
		"compact":                {"compaction started"},
		"compact --wait":         {"compacted 3 shards"},
		"compact --wait -o json": {`"done": true`},
	} {
		got := s.granary("storage "+line+" --target", "")
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q in it", line, got, want)
			}
		}
	}
}
