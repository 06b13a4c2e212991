package verify_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// TestImagesOfANode moves all shards that a node wrote into an empty folder, image by image. The reader that shares no code
// with them finds the same in both, and a node goes on with the new folder.
func TestImagesOfANode(t *testing.T) {
	fs := vfs.NewMem()
	x := &traffic{t: t, random: rand.New(rand.NewPCG(3, 4)), epoch: 1}
	run := func(fs *vfs.MemFS) *verify.Report {
		n := testnode.Start(t, node.Options{FS: fs, Shards: 8, MemoryBudget: 64 << 10})
		x.n, x.link = n, map[uint64]uint64{}
		for range 30 {
			x.send(1 + x.random.IntN(60))
		}
		x.epoch++
		if err := errors.Join(n.Drain(t.Context()), n.Close()); err != nil {
			t.Fatal(err)
		}
		return check(t, fs)
	}
	want := run(fs)
	from, err := persistence.Open(persistence.Options{Dir: "data", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	moved := vfs.NewMem()
	to, err := persistence.Open(persistence.Options{Dir: "data", FS: moved, Shards: 8})
	if err != nil {
		t.Fatal(err)
	}
	for shard := uint64(1); shard <= 8; shard++ {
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
		for name, pair := range map[string][2]any{
			"open dead letters": {open(t, from, shard).DeadLetters.Count(), open(t, to, shard).DeadLetters.Count()},
			"digest":            {open(t, from, shard).Digest(), open(t, to, shard).Digest()},
			"place":             {open(t, from, shard).Place(), open(t, to, shard).Place()},
		} {
			if !reflect.DeepEqual(pair[0], pair[1]) {
				t.Errorf("shard %d: %s %v became %v", shard, name, pair[0], pair[1])
			}
		}
	}
	if err := errors.Join(from.Close(), to.Close()); err != nil {
		t.Fatal(err)
	}
	got := check(t, moved)
	for _, r := range []*verify.Report{want, got} {
		r.Seconds, r.Files, r.Bytes = 0, 0, 0
	}
	if g, w := fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want); g != w {
		t.Errorf("the images give\n%s\nwant\n%s", g, w)
	}
	if later := run(moved); later.Turns <= got.Turns || later.SendsPending != 0 {
		t.Errorf("the node that goes on: %+v", later)
	}
}

func open(t *testing.T, s *persistence.Store, shard uint64) *persistence.Index {
	t.Helper()
	if _, err := s.OpenLog(shard, 1); err != nil {
		t.Fatal(err)
	}
	x, err := s.OpenIndex(shard, 1)
	if err != nil {
		t.Fatal(err)
	}
	return x
}
