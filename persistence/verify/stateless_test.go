package verify_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// A stateless kind goes through a crash, a new version without the old one, a split and a clean restart.
func TestStatelessKind(t *testing.T) {
	const perRound, keys = 300, 6
	var calls atomic.Int64
	count := grains.On(func(_ *grains.Turn, _, _ grains.NoState) error { calls.Add(1); return nil })
	fs := vfs.NewCrashableMem()
	for round, version := range []uint32{1, 1, 2, 2} {
		n := statelessNode{t: t, kind: grains.Kind[grains.NoState]{
			Name: "filter", Version: version, Handlers: grains.Handlers[grains.NoState]{count},
		}.MustDefine()}
		kinds, err := grains.NewCatalog(n.kind)
		n.must(err)
		calls.Store(0)
		n.Node = testnode.Start(t, node.Options{FS: fs, Shards: 1, Catalog: kinds})
		total := uint64(round+1) * perRound
		for key := range keys {
			n.publish(fmt.Sprint(key), total)
			n.checkReads(fmt.Sprint(key), total)
		}
		if calls.Load() != perRound*keys {
			t.Errorf("round %d: %d handler calls for %d new events", round, calls.Load(), perRound*keys)
		}
		if round == 0 {
			fs = fs.CrashClone(vfs.CrashCloneCfg{})
			n.Kill()
			continue
		}
		if round == 2 {
			_, err = n.Split(t.Context(), 1)
			n.must(err)
		}
		n.must(n.Close())
		r, err := verify.Run(t.Context(), verify.Options{Dir: "data", FS: fs, Catalog: kinds})
		if err != nil || r.Total != 0 || r.Snapshots != 0 || r.Turns == 0 {
			t.Fatalf("round %d: %+v, %v", round, r, err)
		}
		check(t, fs) // without the kind
	}
}

type statelessNode struct {
	*node.Node
	t    *testing.T
	kind *grains.Definition
}

func (n statelessNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// publish sends all events so far, so that those of earlier rounds are duplicates.
func (n statelessNode) publish(key string, total uint64) {
	done, typ := make(chan struct{}), n.kind.Events()[0]
	b := &actors.Batch{Done: func(*actors.Batch) { close(done) }}
	for i := range total {
		id := fmt.Sprint(key, "-", i)
		b.Events = append(b.Events, actors.Event{Kind: n.kind, Key: key, Type: typ, Message: typ.New(), ID: id})
	}
	n.must(n.Publish(n.t.Context(), n.Table().Shard("", n.kind.Name, key), b, true))
	<-done
}

func (n statelessNode) checkReads(key string, total uint64) {
	now, past := &actors.Get{Kind: n.kind, Key: key}, &actors.Get{Kind: n.kind, Key: key, AtSeq: 260}
	history := &actors.History{Kind: n.kind, Key: key, From: 200, Limit: 100}
	for _, r := range []*actors.Read{{Get: now}, {Get: past}, {History: history}} {
		done := make(chan struct{})
		r.Done = func(*actors.Read) { close(done) }
		n.must(n.Read(n.Table().Shard("", n.kind.Name, key), r))
		if <-done; r.Why != "" {
			n.t.Fatal(r.Why)
		}
	}
	if now.Seq != total || past.Seq != 260 || len(history.Records) != 100 || history.Records[99].Seq != 299 {
		n.t.Fatalf("grain %s: seq %d of %d, past seq %d, %d records", key, now.Seq, total, past.Seq, len(history.Records))
	}
}
