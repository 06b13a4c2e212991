package verify_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// TestShardsOfOthers: what a node of a cluster holds of some shards only is whole. Sends whose other side other nodes hold are
// counted and nothing is found; in a folder that belongs to no cluster the same is damage.
func TestShardsOfOthers(t *testing.T) {
	const held = 3 // of 8
	fs := vfs.NewMem()
	x := &traffic{t: t, random: rand.New(rand.NewPCG(5, 6)), epoch: 1, link: map[uint64]uint64{}}
	n := testnode.Start(t, node.Options{FS: fs, Shards: 8})
	x.n = n
	for range 10 {
		x.send(60)
	}
	if err := errors.Join(n.Drain(t.Context()), n.Close()); err != nil {
		t.Fatal(err)
	}
	whole := check(t, fs)
	from, err := persistence.Open(persistence.Options{Dir: "data", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	for _, clustered := range []bool{true, false} {
		some := vfs.NewMem()
		o := persistence.Options{Dir: "data", FS: some, Shards: 8}
		if clustered {
			o.Unregistered, o.StoreID = true, strings.Repeat("ab", 16)
		}
		to, err := persistence.Open(o)
		if err != nil {
			t.Fatal(err)
		}
		if clustered {
			if err := to.Join(77, "granary", 2, 8); err != nil {
				t.Fatal(err)
			}
		}
		for shard := uint64(1); shard <= held; shard++ {
			m, err := from.Image(shard)
			if err != nil {
				t.Fatal(err)
			}
			in, err := to.NewIncoming(shard)
			if err == nil {
				err = m.Write(in.Write)
			}
			if err == nil {
				err = in.Install(0, 0)
			}
			if err := errors.Join(err, m.Close()); err != nil {
				t.Fatal(err)
			}
		}
		if err := to.Close(); err != nil {
			t.Fatal(err)
		}
		r, err := verify.Run(t.Context(), verify.Options{Dir: "data", FS: some, Catalog: catalog.Builtin()})
		if err != nil {
			t.Fatal(err)
		}
		switch {
		case !clustered && (r.OK() || r.Absent != 0):
			t.Errorf("a node on its own that lacks shards: %d findings, %d absent", r.Total, r.Absent)
		case clustered:
			for _, f := range r.Findings {
				t.Errorf("found: %v", f)
			}
			if r.Absent != 8-held || r.SendsUnchecked == 0 || r.SendsMatched == 0 || r.SendsMatched+r.SendsUnchecked >= 2*whole.SendsMatched {
				t.Errorf("%d absent, %d sends matched, %d unchecked, of %d", r.Absent, r.SendsMatched, r.SendsUnchecked, whole.SendsMatched)
			}
		}
	}
}
