package verify_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/verify"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sealedDirectory returns a store with one shard, all of whose events have left the log.
func sealedDirectory(t *testing.T, shared archive.Store) vfs.FS {
	o := node.Options{FS: vfs.NewMem(), Shards: 1}
	o.Archive.Shared, o.Archive.SealBytes, o.Archive.SealAge = shared, 8<<10, time.Millisecond
	n := testnode.Start(t, o)
	x := &traffic{t: t, n: n, random: rand.New(rand.NewPCG(1, 2)), epoch: 1, link: map[uint64]uint64{}}
	for range 10 {
		x.send(15)
	}
	// The second round passes the snapshots that the first one takes, so that they are pinned.
	for range 2 {
		awaitTruncation(t, n)
	}
	must(t, errors.Join(n.Drain(t.Context()), n.Close()))
	return o.FS
}

// awaitTruncation journals an event for a grain of its own, and waits until it has left the log.
func awaitTruncation(t *testing.T, n *node.Node) {
	kind, _ := catalog.Builtin().Kind("probe")
	typ, _ := kind.Event("granary.probe.v1.Measured")
	done := make(chan *actors.Batch, 1)
	must(t, n.Publish(t.Context(), 1, &actors.Batch{Done: func(b *actors.Batch) { done <- b },
		Events: []actors.Event{{Kind: kind, Key: "last", Type: typ, Message: &probev1.Measured{}}}}, true))
	index := (<-done).Results[0].Position.Index
	testkit.Eventually(t, "the log is truncated", func() bool {
		start, err := n.Store().Truncated(1)
		must(t, err)
		return start.Index >= index
	})
}

func TestDamagedSegmentIsNamed(t *testing.T) {
	t.Parallel()
	ctx, shared := t.Context(), archive.NewDir(vfs.NewMem(), "archive")
	o := verify.Options{Dir: "data", FS: sealedDirectory(t, shared), Catalog: catalog.Builtin()}
	if _, err := verify.Run(ctx, o); !errors.Is(err, verify.ErrArchive) {
		t.Errorf("without the archive: %v", err)
	}
	o.Archive = shared
	r, err := verify.Run(ctx, o)
	if must(t, err); !r.OK() || r.Segments < 3 || r.Turns < 150 || r.SendsMatched == 0 || len(r.Unrun) > 0 {
		t.Fatalf("%+v", r)
	}
	objects, err := shared.List(ctx, "")
	must(t, err)
	for _, object := range objects {
		if name, ok := layout.Parse(object.Name); !ok || name.Version > r.Segments { // a claim, or never committed
			continue
		}
		expect := func(what string) {
			r, err := verify.Run(ctx, o)
			if must(t, err); r.Total != 1 || r.Findings[0].File != object.Name ||
				!strings.Contains(r.Findings[0].What, what) {
				t.Errorf("%s is %s, but verify finds %v", object.Name, what, r.Findings)
			}
		}
		data, err := archive.ReadAll(ctx, shared, object.Name)
		must(t, errors.Join(err, shared.Delete(ctx, object.Name)))
		expect("missing")
		flipped := slices.Clone(data)
		flipped[len(data)/3]++
		must(t, archive.PutBytes(ctx, shared, object.Name, flipped))
		expect("corrupt")
		must(t, archive.PutBytes(ctx, shared, object.Name, data))
	}
}

func TestWrongKeysBelowTheFloor(t *testing.T) {
	t.Parallel()
	intact := sealedDirectory(t, nil)
	check(t, intact)
	type edit = func(b *pebble.Batch, k, v []byte) error
	remove := func(b *pebble.Batch, k, _ []byte) error { return b.Delete(k, nil) }
	change := func(b *pebble.Batch, k, v []byte) error { v[1] ^= 1; return b.Set(k, v, nil) }
	garble := func(b *pebble.Batch, k, v []byte) error { return b.Set(k, append(v, 1), nil) }
	strip := func(b *pebble.Batch, k, v []byte) error { return b.Set(k, v[:slices.Index(v, 0)], nil) }
	erase := func(b *pebble.Batch, k, _ []byte) error {
		return b.Set(slices.Concat(k[:8], []byte{0x19, 0}, k[9:]), []byte{5, 5}, nil)
	}
	for _, tc := range []struct {
		keyType byte
		nth     int
		edit    edit
		want    string
	}{
		{0x04, 0, erase, "but the grain was not deleted"},
		{0x04, 0, garble, "does not match its checksum"},
		{0x04, 0, strip, "lacks the snapshot"},
		{0x05, 0, remove, "is missing"},
		{0x15, 0, remove, "is not for the head's seq"},
		{0x15, 1, remove, "the pinned state ends at seq 0"},
		{0x15, 1, change, ", pin "},
		{0x17, 0, remove, "id receipt"},
		{0x17, 0, change, "differs from record"},
		{0x18, 0, change, "differs from record"},
		{0x1a, 1, remove, "no segment holds indexes"},
		{0x1b, 0, remove, "indexes out of order"},
		{0x1c, 0, change, "floor"},
		{0x1d, 0, remove, "the log starts after index 0"},
	} {
		fs := vfs.NewMem()
		_, err := vfs.Clone(intact, fs, "data", "data")
		must(t, err)
		db, err := pebble.Open("data", &pebble.Options{FS: fs})
		must(t, err)
		it, err := db.NewIter(nil)
		must(t, err)
		it.SeekGE([]byte{7: 1, 8: tc.keyType})
		for range tc.nth {
			it.Next()
		}
		b := db.NewBatch()
		must(t, errors.Join(tc.edit(b, it.Key(), slices.Clone(it.Value())), it.Close(), b.Commit(nil), db.Close()))
		r, err := verify.Run(t.Context(), verify.Options{Dir: "data", FS: fs, Catalog: catalog.Builtin(), MaxGrains: 30})
		if must(t, err); !strings.Contains(fmt.Sprint(r.Findings), tc.want) {
			t.Errorf("key %d of type %#x: found %v, want %q", tc.nth, tc.keyType, r.Findings, tc.want)
		}
	}
}
