package node

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/node/backup/offline"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// recoverDirectory interrupts a recovery once and repeats it. It returns the first plan.
func (c *three) recoverDirectory(dir string, others ...string) *offline.Plan {
	c.t.Helper()
	ctx, interrupt := context.WithCancel(c.t.Context())
	defer interrupt()
	first, err := offline.Inspect(ctx, dir, others...)
	c.must(err)
	steps := 0
	wantErrorWith(c.t, first.Apply(ctx, func(uint64) {
		if steps++; steps == 2*len(first.Shards) {
			interrupt()
		}
	}), "canceled")
	c.must(first.Close())
	_, err = Start(c.t.Context(), Options{DataDir: dir, Catalog: catalog.Builtin()})
	wantErrorWith(c.t, err, "recover has not finished")
	for _, other := range others {
		_, err = offline.Inspect(c.t.Context(), other, dir)
		wantErrorWith(c.t, err, "partly recovered")
	}

	plan, err := offline.Inspect(c.t.Context(), dir, others...)
	c.must(err)
	c.must(plan.Apply(c.t.Context(), func(uint64) {}))
	c.must(plan.Close())
	for _, other := range others {
		_, err = offline.Inspect(c.t.Context(), other)
		wantErrorWith(c.t, err, "already recovered")
	}
	return first
}

func TestRecoverFencesOldMembers(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		c.change = func(_ int, o *ProcessOptions) { o.Archive = sealOften }
		c.start(0, 1, 2)
		c.settled(3)
		b := c.bank()
		b.transfer(0, 3*bankRound)
		b.audit(0)
		c.await("every log is truncated", func(n *Node) bool {
			one, _ := n.store.Truncated(1)
			two, _ := n.store.Truncated(2)
			return min(one.Index, two.Index) > 0
		})
		for i := range 3 {
			c.kill(i)
		}
		// A quorum of directories has everything that was acknowledged.
		if plan := c.recoverDirectory(c.dirs[0], c.dirs[2]); len(plan.Fenced) != 2 || slices.Contains(plan.Fenced, "n1") {
			t.Errorf("the plan fences %v", plan.Fenced)
		}
		c.start(0)
		old, err := Serve(t.Context(), c.options(1))
		if c.procs[1] = old; err == nil {
			select {
			case err = <-old.Done():
			case <-time.After(hang):
			}
		}
		wantErrorWith(t, err, "replaced by granary recover")
		c.kill(1)
		for _, i := range []int{1, 2} {
			_, err = Serve(t.Context(), c.options(i))
			wantErrorWith(t, err, "FENCED")
			c.must(os.RemoveAll(c.dirs[i]))
		}
		c.start(1, 2)
		c.settled(3)
		if b = c.bank(); len(b.audit(0)) != 3*bankRound {
			t.Error("acknowledged transfers are missing")
		}
		b.stillTransfers()
		b.stopAndVerify()
	})
}

func TestRecoverUnevenShards(t *testing.T) {
	t.Parallel()
	c := newThree(t, 1, 2)
	c.change = func(_ int, o *ProcessOptions) { o.Cluster.Seeds = nil }
	c.start(0)
	b := c.bank()
	b.transfer(0, bankRound)
	b.audit(0)
	early := map[uint64][]persistence.Pair{}
	for _, shard := range []uint64{1, 2, persistence.MetaShard} {
		export, err := c.procs[0].node.store.Export(shard)
		c.must(err)
		c.must(export.Pages(func(p []persistence.Pair) error { early[shard] = append(early[shard], p...); return nil }))
		c.must(export.Close())
	}
	c.await("shard 1 is split", func(n *Node) bool { _, err := n.Split(t.Context(), 1); return err == nil })
	for i := range uint64(2 * bankAccounts) {
		b.transfer(bankRound+i*bankAccounts, bankAccounts)
	}
	b.audit(0)
	c.must(c.procs[0].Shutdown(t.Context())) // checkpoints the split
	c.procs[0] = nil

	for name, test := range map[string]struct {
		lagging, missing []uint64
		lost             int
		second           bool
	}{
		"lagging shard":         {lagging: []uint64{2}},
		"parent missed a split": {lagging: []uint64{1}},
		"node missed a split":   {lagging: []uint64{1}, missing: []uint64{3}},
		"split is forgotten":    {lagging: []uint64{1, persistence.MetaShard}, missing: []uint64{3}},
		"missing parent":        {missing: []uint64{1}, lost: 1},
		"missing child":         {missing: []uint64{3}, lost: 1},
		"second survivor":       {lagging: []uint64{1}, missing: []uint64{2, 3}, second: true},
	} {
		simtime.Run(t, name, func(t *testing.T) {
			s, dirs := &three{t: t}, []string{t.TempDir()}
			if test.second {
				dirs = append(dirs, t.TempDir())
			}
			for _, dir := range dirs {
				s.must(os.CopyFS(dir, os.DirFS(c.dirs[0])))
			}
			store, err := persistence.Open(persistence.Options{Dir: dirs[0], GatherBytes: 4 << 20})
			s.must(err)
			for _, shard := range slices.Concat(test.lagging, test.missing) {
				if s.must(store.Clear(shard)); slices.Contains(test.lagging, shard) {
					s.must(store.Import(shard, early[shard]))
				}
			}
			s.must(store.Close())

			plan, lost, behind := s.recoverDirectory(dirs[0], dirs[1:]...), 0, false
			for _, shard := range plan.Shards {
				if behind = behind || shard.LostEntries > 0; shard.Source == "" {
					lost++
				}
			}
			if lost != test.lost || behind == test.second {
				t.Errorf("plan: %+v", plan.Shards)
			}
			b := standaloneBank(t, dirs[0], ArchiveOptions{})
			if test.second && len(b.audit(0)) != 3*bankRound {
				t.Error("acknowledged transfers are missing")
			}
			if len(plan.Shards) == 2 { // takes the forgotten shard's id
				_, err := b.procs[0].node.Split(t.Context(), 1)
				s.must(err)
			}
			at, r := time.Now(), testclient.NewRepository(t)
			b.stillTransfers()
			if b.BackUp(r); behind {
				_, err = r.Restore(t.Context(), backup.RestoreOptions{Dir: t.TempDir(), At: at})
				wantErrorWith(t, err, "quorum loss")
			}
			b.Restore(r, backup.RestoreOptions{})
			b.stopAndVerify()
		})
	}
}
