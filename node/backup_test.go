package node

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

var sealOften = ArchiveOptions{Policy: archiver.Policy{SealBytes: 16 << 10}}

func TestBackupConservesMoney(t *testing.T) {
	t.Parallel()
	c, r, shared := newThree(t, 3, 2), testclient.NewRepository(t), t.TempDir()
	c.change = func(_ int, o *ProcessOptions) {
		o.Archive = ArchiveOptions{Policy: sealOften.Policy, Shared: archive.NewDir(vfs.Default, shared)}
	}
	c.start(0, 1, 2)
	c.settled(3)
	b := c.bank()
	acknowledged, stop := b.run()
	defer stop()
	type moment struct {
		at          time.Time
		least, most uint64
	}
	var moments []moment
	mark := func() { // takes the time of a record, so that sends are in flight
		from := acknowledged.Load()
		c.await("more transfers", func(*Node) bool { return acknowledged.Load() >= from+bankRound })
		least := acknowledged.Load()
		c.await("the next transfer", func(*Node) bool {
			res, err := granaryv1.NewGrainServiceClient(b.Conn).Get(t.Context(), &granaryv1.GetRequest{Grain: "probe/1"})
			if err != nil || acknowledged.Load() < least+4*bankAccounts {
				return false
			}
			moments = append(moments, moment{res.GetTime().AsTime(), from, acknowledged.Load() + 2*bankAccounts})
			return true
		})
	}
	mark() // replayed from the first entry
	c.await("a log is truncated", func(n *Node) bool { at, _ := n.store.Truncated(1); return at.Index > 0 })
	b.BackUp(r)
	mark() // replayed from the first backup
	var split sync.Once
	r.Progress = func(p backup.Progress) {
		if p.Done == p.Total { // between the checkpoints and the tails
			split.Do(func() {
				for n := c.procs[0].node; n.Table().Len() == 2; time.Sleep(time.Second) {
					_, _ = n.Split(t.Context(), 1)
				}
				mark() // replayed across the split
				c.kill(2)
			})
		}
	}
	least := acknowledged.Load()
	if m := b.BackUp(r); len(m.Shards) != 3 || len(m.Shards[0].Segments) == 0 {
		t.Fatalf("the backup has %d shards, the first with %d segments", len(m.Shards), len(m.Shards[0].Segments))
	}
	stop()
	c.kill(0)
	c.kill(1)
	c.must(os.RemoveAll(shared))

	check := func(b bank, m moment) {
		got := b.audit(0)
		if n := uint64(len(got)); n <= m.least || got[m.least] != m.least+1 || got[n-1] > m.most {
			t.Errorf("at %v: restored %d transfers, want more than %d and at most %d", m.at, n, m.least, m.most)
		}
		b.stillTransfers()
		b.stopAndVerify()
	}
	for _, m := range moments {
		check(standaloneBank(t, b.Restore(r, backup.RestoreOptions{At: m.at}), ArchiveOptions{}), m)
	}
	restored := newThree(t, 3, 3)
	restored.dirs[1], restored.change = b.Restore(r, backup.RestoreOptions{}), func(_ int, o *ProcessOptions) {
		o.Shards = 2
	}
	restored.start(0, 1, 2)
	restored.settled(3)
	restored.kill(1)
	check(restored.bank(), moment{least: least, most: acknowledged.Load()})
}

func TestBackupCopiesShardsFromOtherNodes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c, r := newThree(t, 2, 4), testclient.NewRepository(t)
		c.change = func(_ int, o *ProcessOptions) { o.Cluster.ReplicationFactor = 1 }
		c.start(0, 1)
		b := c.bank()
		b.transfer(0, bankRound)
		c.await("no node has every shard", func(n *Node) bool {
			return slices.ContainsFunc([]uint64{1, 2, 3, 4}, func(s uint64) bool { id, _ := n.holds(s); return id == 0 })
		})
		stranger, misled := standaloneBank(t, t.TempDir(), ArchiveOptions{}), b.BackupSource()
		misled.RetryFor = 0
		misled.Dial = func(string) (backup.Conn, error) { return testclient.Dial(stranger.procs[0].Addr()) }
		c.await("a node of another cluster is refused", func(*Node) bool {
			_, err := r.Create(t.Context(), misled, false)
			return err != nil && strings.Contains(err.Error(), "not a member of cluster")
		})
		b.BackUp(r)
		if got := standaloneBank(t, b.Restore(r, backup.RestoreOptions{}), ArchiveOptions{}).audit(0); len(got) != bankRound {
			t.Errorf("restored %d transfers, want %d", len(got), bankRound)
		}
	})
}

func wantErrorWith(t *testing.T, err error, text string) {
	if t.Helper(); err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

func TestBackupNamesDamagedObjects(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ctx, r, dir := t.Context(), testclient.NewRepository(t), t.TempDir()
		b := standaloneBank(t, t.TempDir(), ArchiveOptions{})
		b.transfer(0, bankRound)
		b.compact()
		b.BackUp(r)
		objects, err := r.Store.List(ctx, "")
		b.must(err)
		for i, o := range objects {
			data, err := archive.ReadAll(ctx, r.Store, o.Name)
			b.must(err)
			damaged := slices.Clone(data)
			damaged[len(data)/2] ^= 1
			if b.must(archive.PutBytes(ctx, r.Store, o.Name, damaged)); i%2 == 1 {
				b.must(r.Store.Delete(ctx, o.Name))
			}
			if v, err := r.Verify(ctx, ""); err != nil || len(v.Damaged) != 1 || v.Damaged[0].Object != o.Name {
				t.Errorf("verify with %s damaged: %+v, %v", o.Name, v, err)
			}
			_, err = r.Restore(ctx, backup.RestoreOptions{Dir: dir})
			wantErrorWith(t, err, o.Name)
			b.must(archive.PutBytes(ctx, r.Store, o.Name, data))
		}
		_, err = Start(ctx, Options{DataDir: dir, Catalog: catalog.Builtin()})
		wantErrorWith(t, err, "restore has not finished")
		_, err = r.Restore(ctx, backup.RestoreOptions{Dir: dir})
		b.must(err)
		_, err = r.Restore(ctx, backup.RestoreOptions{Dir: dir})
		wantErrorWith(t, err, "not empty")
	})
}

func TestBackupIsIncrementalAndSurvivesPrune(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		b, r := standaloneBank(t, t.TempDir(), ArchiveOptions{}), testclient.NewRepository(t)
		b.transfer(0, bankRound)
		b.audit(0)
		ctx, interrupt := context.WithCancel(t.Context())
		r.Progress = func(p backup.Progress) {
			if p.Done == p.Total && ctx.Err() == nil {
				_, err := (&backup.Repository{Store: r.Store}).Prune(ctx, backup.PruneOptions{})
				wantErrorWith(t, err, "backup create is running")
				interrupt()
			}
		}
		_, err := r.Create(ctx, b.BackupSource(), false)
		wantErrorWith(t, err, "canceled")
		if m := b.BackUp(r); m.Uploaded >= m.Size() {
			t.Errorf("a resumed backup uploaded all of its %d bytes", m.Size())
		}
		if m := b.BackUp(r); m.Uploaded != 0 {
			t.Errorf("a backup without changes uploaded %d bytes", m.Uploaded)
		}
		b.transfer(bankRound, bankRound)
		b.compact()
		b.BackUp(r)
		if p, err := r.Prune(t.Context(), backup.PruneOptions{Keep: 1}); err != nil || len(p.Deleted) != 2 || p.Objects == 0 {
			t.Errorf("prune: %+v, %v", p, err)
		}
		shared := archive.NewDir(vfs.Default, t.TempDir())
		b = standaloneBank(t, b.Restore(r, backup.RestoreOptions{Archive: shared}), ArchiveOptions{Shared: shared})
		b.compact()
		history, err := granaryv1.NewGrainServiceClient(b.Conn).History(t.Context(),
			&granaryv1.HistoryRequest{Grain: "probe/1"})
		if got := len(b.audit(0)); err != nil || got != 2*bankRound || history.GetRecords()[0].GetSeq() != 1 {
			t.Errorf("restored %d transfers; history: %v", got, err)
		}
	})
}

func TestBackupDuringAnErasure(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		b, r := standaloneBank(t, t.TempDir(), ArchiveOptions{}), testclient.NewRepository(t)
		b.transfer(0, bankRound)
		first := b.BackUp(r)
		b.transfer(bankRound, bankRound)
		b.audit(0) // a credit in flight at the restored moment would create the grain again
		at := time.Now()
		var erase sync.Once
		r.Progress = func(p backup.Progress) {
			if p.Done == p.Total { // the checkpoints are copied, and now their tails get rewritten
				erase.Do(func() {
					_, err := granaryv1.NewRetentionServiceClient(b.Conn).DeleteGrain(t.Context(),
						&granaryv1.DeleteGrainRequest{Grain: "probe/1"})
					b.must(err)
					b.compact()
				})
			}
		}
		b.BackUp(r)
		for at, want := range map[time.Time]bool{first.Time: true, at: false, {}: false} {
			restored := standaloneBank(t, b.Restore(r, backup.RestoreOptions{At: at}), ArchiveOptions{})
			if exists := restored.seq(t.Context(), restored.Conn, 0, "1") > 0; exists != want {
				t.Errorf("restored at %v: the deleted grain exists: %v", at, exists)
			}
			restored.stopAndVerify()
		}
	})
}

func TestRollbackStartsANewTimeline(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		dir, copied, r := t.TempDir(), t.TempDir(), testclient.NewRepository(t)
		subscribe := func(b bank, position string) (string, error) {
			req := &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Kind{Kind: "probe"}, UntilLive: true}
			if position != "" {
				req.From = &granaryv1.SubscribeRequest_Position{Position: position}
			}
			stream, err := granaryv1.NewStreamServiceClient(b.Conn).Subscribe(t.Context(), req)
			b.must(err)
			res, err := stream.Recv()
			return res.GetPosition(), err
		}
		b := standaloneBank(t, dir, ArchiveOptions{})
		b.transfer(0, bankAccounts)
		kept, err := subscribe(b, "")
		b.must(err)
		first := b.BackUp(r)
		b.kill(0)
		b.must(os.CopyFS(copied, os.DirFS(dir)))
		b = standaloneBank(t, dir, ArchiveOptions{})
		b.transfer(1000, bankAccounts)
		lost, err := subscribe(b, "")
		b.must(err)
		end := b.BackUp(r)

		for _, dir := range []string{b.Restore(r, backup.RestoreOptions{Backup: first.ID}), copied} {
			b = standaloneBank(t, dir, ArchiveOptions{})
			for i := range max(end.Shards[0].End.Index, end.Shards[1].End.Index) {
				b.transfer(2000+i*bankAccounts, bankAccounts)
			}
			_, err = subscribe(b, lost)
			wantErrorWith(t, err, "lost timeline")
			_, err = subscribe(b, kept)
			b.must(err)
		}
		// The second backup is of the lost timeline, so a replay must not start from it.
		want, at := b.audit(0), time.Now()
		b.stillTransfers()
		b.BackUp(r)
		got := standaloneBank(t, b.Restore(r, backup.RestoreOptions{At: at}), ArchiveOptions{}).audit(0)
		if !slices.Equal(got, want) {
			t.Errorf("restored the transfers %v, want %v", got, want)
		}
	})
}
