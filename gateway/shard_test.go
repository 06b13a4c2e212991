package gateway_test

import (
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	clusternode "github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/gateway"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// peers links a follower, node 1, to the leader of all shards, node 2.
type peers struct{ follower, leader *remote.Router }

func (p *peers) Request(_, id uint64, data []byte) error { p.leader.Serve(1, id, data); return nil }
func (p *peers) Answer(_, id uint64, data []byte) error  { p.follower.Answered(2, id, data); return nil }

func startPeers(t *testing.T) *peers {
	shards, err := clusternode.Start(t.Context(), clusternode.Options{
		DataDir: "data", FS: vfs.NewMem(), Catalog: testCatalog(), Shards: 2, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = shards.Close() })
	p := &peers{}
	router := func(id uint64, local routing.Router) *remote.Router {
		return remote.New(remote.Options{Self: id, Boot: 1, Catalog: testCatalog(), Local: local, Link: p,
			Leader: func(uint64) (uint64, uint64) { return 2, 1 }, Now: func() time.Duration { return 0 }})
	}
	p.follower, p.leader = router(1, newMemory(2)), router(2, shards)
	return p
}

func TestNewShardMethod(t *testing.T) {
	gateway.DeclareApplied(t)
	p := startPeers(t)
	refusal := failure{code: codes.OutOfRange, reason: "NOT_APPLIED", message: "at_seq: is too high", infos: 1,
		metadata: map[string]string{"wanted": "999"}, violations: map[string]string{"at_seq": "is too high"},
		retry: time.Second}
	var applied uint64
	for name, router := range map[string]*remote.Router{"leader": p.leader, "follower": p.follower} {
		n := start(t, func(o *gateway.Options) { o.Router = router })
		for protocol, call := range map[string]func(string, proto.Message, proto.Message) failure{
			"gRPC": func(path string, req, res proto.Message) failure { return n.exchange(t, path, req, res) },
			"JSON": func(path string, req, res proto.Message) failure { return n.post(t, path, body(t, req), res) },
		} {
			n.publish(t, charged("box/1", "", 1))
			req, res := &v1.GetRequest{Grain: "box/1"}, &v1.GetResponse{}
			if f := call(gateway.AppliedPath, req, res); res.Grain != "box/1" || res.Seq <= applied {
				t.Errorf("%s over %s: %v after index %d, %+v", name, protocol, res, applied, f)
			}
			applied, req.At = res.Seq, &v1.GetRequest_AtSeq{AtSeq: 999}
			if f := call(gateway.AppliedPath, req, res); !reflect.DeepEqual(f, refusal) {
				t.Errorf("%s over %s: refusal %+v", name, protocol, f)
			}
			f := call(v1.RepairService_Repair_FullMethodName, &v1.RepairRequest{Grain: "box/1"}, &v1.RepairResponse{})
			if f.reason != "NOT_SUSPENDED" {
				t.Errorf("%s over %s: write method: %+v", name, protocol, f)
			}
		}
	}
	if served := p.leader.Stats().Served; served != 8 {
		t.Errorf("%d requests were forwarded, want 8", served)
	}
}
