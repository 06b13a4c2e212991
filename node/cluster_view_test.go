package node

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/test/testkit"
)

// TestViewOfOneNode: what a node on its own tells is what it is and does.
func TestViewOfOneNode(t *testing.T) {
	p, err := Serve(t.Context(), ProcessOptions{
		Options: Options{DataDir: t.TempDir(), Catalog: catalog.Builtin(), Shards: 8, Version: "v9"},
		Cluster: ClusterOptions{Name: "town", NodeName: "east", Zone: "z"}, Listen: "127.0.0.1:0",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), hang)
		defer cancel()
		if err := p.Shutdown(ctx); err != nil {
			t.Error(err)
		}
	}()
	view := p.node.admin
	var v *overview.View
	// what a shard reports follows its first step as a leader
	testkit.Eventually(t, "the node is healthy", func() bool { v = view.View(); return !v.Health().Degraded })
	if h := v.Health(); h.Degraded || h.Led != 8 || v.Name != "town" || v.Self == 0 {
		t.Errorf("%s: %+v", h.Sentence, v)
	}
	if n := v.Nodes[0]; len(v.Nodes) != 1 || n.ID != v.Self || n.Name != "east" || n.Zone != "z" || n.API != p.Addr() || n.Version != "v9" || n.Since.IsZero() || n.Load.DiskBytes == 0 {
		t.Errorf("%+v", v.Nodes)
	}
	for _, s := range v.Shards {
		if s.Leader != v.Self || s.Term == 0 || s.Applied == 0 || len(s.Replicas) != 1 {
			t.Errorf("%+v", s)
		}
	}
	if !slices.Equal(view.Leaders(), v.Leaders()) || v.Leaders()[7].Last != math.MaxUint64 || v.Leaders()[7].API != p.Addr() {
		t.Errorf("the table is %+v, but the view says %+v", view.Leaders(), v.Leaders())
	}

	p.node.engine.Get(3).Post(fmt.Errorf("index 17 is not what it was"))
	p.node.engine.Get(3).Quiet(t.Context())
	v = view.View()
	if h := v.Health(); !h.Degraded || h.Led != 7 || h.Unavailable != 1 ||
		!strings.Contains(h.Sentence, "shard 3: its journal is corrupt: index 17") {
		t.Errorf("with a shard in quarantine: %+v", h)
	}
	if l := view.Leaders()[2]; l.Node != 0 || l.API != "" {
		t.Errorf("a shard in quarantine has a leader: %+v", l)
	}
}
