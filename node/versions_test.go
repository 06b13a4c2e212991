package node

import (
	"fmt"
	"testing"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/grains"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

func dialProcess(t *testing.T, p *Process) *grpc.ClientConn {
	t.Helper()
	conn, err := testclient.Dial(p.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func healthOf(n *Node) overview.Health { return n.admin.View().Health() }

// versionedKind returns a kind whose version n adds n per event and signs its query replies with n.
func versionedKind(name string, version uint32) *grains.Definition {
	type state = *probev1.Reply
	handlers := func(n uint32) grains.Handlers[state] {
		return grains.Handlers[state]{
			grains.On(func(_ *grains.Turn, s state, _ *probev1.Append) error {
				s.Count += uint64(n)
				return nil
			}),
			grains.Query(func(_ *grains.View, s state, _ *probev1.Question) (state, error) {
				return &probev1.Reply{By: fmt.Sprintf("v%d counts %d", n, s.Count)}, nil
			}),
		}
	}
	kind := grains.Kind[state]{Name: name, Version: version, Handlers: handlers(version)}
	if version == 2 {
		kind.Earlier = []grains.Logic[state]{{Version: 1, Handlers: handlers(1)}}
	}
	return kind.MustDefine()
}

// versionedCatalog has a version of the kind probe. Version 2 comes with a new kind.
func versionedCatalog(t *testing.T, version uint32) *grains.Catalog {
	kinds := []*grains.Definition{versionedKind("probe", version)}
	if version == 2 {
		kinds = append(kinds, versionedKind("added", 1))
	}
	catalog, err := grains.NewCatalog(kinds...)
	if err != nil {
		t.Fatal(err)
	}
	return catalog
}

func TestKindVersionWaitsForEveryMember(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 4)
	version := uint32(1)
	c.change = func(_ int, o *ProcessOptions) { o.Catalog = versionedCatalog(t, version) }
	c.start(0, 1, 2)
	check := func(want string) {
		t.Helper()
		c.count(0, 0, 50)
		queries := granaryv1.NewGrainServiceClient(dialProcess(t, c.procs[0]))
		for i := range 50 {
			r, err := queries.Query(t.Context(), &granaryv1.QueryRequest{Grain: fmt.Sprint("probe/p", i), Type: "Question"})
			if got := r.GetJson().AsMap()["by"]; err != nil || got != want {
				t.Fatalf("grain %d: %q, error %v; want %q", i, got, err, want)
			}
		}
	}
	publishAdded := func() error {
		e := probeWire(t, "", 1)
		e.Grain = "added/1"
		events := granaryv1.NewEventServiceClient(dialProcess(t, c.procs[0]))
		_, err := events.Publish(t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
		return err
	}
	check("v1 counts 1")

	version = 2
	for i := range 3 {
		c.kill(i)
	}
	c.start(0, 1) // upgraded nodes lead every shard, and the stopped member still counts
	check("v1 counts 2")
	says(t, fmt.Sprint(publishAdded()), "becomes active when every node has it")
	says(t, healthOf(c.procs[0].node).Sentence, "inactive until every node is upgraded: added version 1, probe version 2")

	c.start(2)
	c.await("version 2 is active", func(n *Node) bool { return n.admin.View().PendingUpgrade == "" })
	check("v2 counts 4")
	if err := publishAdded(); err != nil {
		t.Error(err)
	}

	version = 1
	c.kill(2)
	c.start(2)
	c.await("the rolled-back node is degraded", func(*Node) bool { return c.procs[2].node.degraded() != "" })
	says(t, c.procs[2].node.degraded(), `version 2 of kind "probe"`, "Earlier")

	_, err := c.procs[0].node.cluster.boot.Join(t.Context(), transport.Hello{}, &peerv1.JoinRequest{})
	says(t, fmt.Sprint(err), "this binary supports up to 0")
}
