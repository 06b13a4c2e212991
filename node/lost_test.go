package node

import (
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

func (c *three) abandon(name string, confirm bool, want ...codes.Code) (r *granaryv1.AbandonSegmentResponse) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[0].Addr())
	c.must(err)
	defer conn.Close()
	testkit.Eventually(c.t, "the cluster is available", func() bool {
		r, err = granaryv1.NewStorageServiceClient(conn).AbandonSegment(c.t.Context(),
			&granaryv1.AbandonSegmentRequest{Segment: name, Confirm: confirm})
		return status.Code(err) != codes.Unavailable
	})
	if !slices.Contains(want, status.Code(err)) {
		c.t.Fatalf("got %v, want %v", err, want)
	}
	return r
}

// awaitStorage waits until every shard has no pending erasures, and so many lost segments and deferred erasures.
func (c *three) awaitStorage(lost int, deferred uint64) {
	c.t.Helper()
	c.await("erasure has gone as far as it can", func(n *Node) bool {
		return !slices.ContainsFunc(n.engine.Archiver.Storage(c.t.Context()).Shards, func(s *granaryv1.ShardStorage) bool {
			return len(s.LostSegments) != lost || s.PendingErasures > 0 || s.DeferredErasures != deferred
		})
	})
}

// sealed runs write and returns the segment of shard 1 that its events start in.
func (c *three) sealed(write func()) entry.Segment {
	c.t.Helper()
	before, _ := c.procs[0].node.engine.Get(1).History()
	write()
	c.compact()
	h, _ := c.procs[0].node.engine.Get(1).History()
	return h.Segments[slices.IndexFunc(h.Segments, func(s entry.Segment) bool { return s.Last > before.Sealed })]
}

func TestLostSegmentDefersOnlyItsOwnErasure(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, true, false)
		c.sealed(func() { c.write("a", erasedText+"1") })
		lost := c.sealed(func() { c.write("a", erasedText+"2"); c.write("b", keptText) })
		path := filepath.Join(c.urls[0], lost.Name)
		c.abandon(lost.Name, true, codes.FailedPrecondition)
		intact, err := os.ReadFile(path)
		c.must(err)
		c.must(os.Remove(path))
		c.write("a", erasedText+"3")
		c.delete("a")
		c.write("a", "successor")
		c.compact()
		c.awaitStorage(1, 1)
		c.await("the status names the remedy", func(n *Node) bool {
			problems := n.engine.Problems.List()
			return len(problems) == 1 && strings.Contains(problems[0].Remedy, "granary storage abandon "+lost.Name)
		})
		if found := append(c.Find(c.urls[0], erasedText), c.Find(c.dirs[0], erasedText)...); len(found) > 0 {
			t.Errorf("the deleted grain is still in %v", found)
		}

		c.kill(0)
		c.must(os.WriteFile(path, intact, 0o600))
		c.start(0)
		c.dial()
		if texts, _ := c.messages("", codes.OK); texts != keptText+"successor" || c.history("a") != "successor" {
			t.Errorf("after the segment returned: messages %q, history %q", texts, c.history("a"))
		}
		c.abandon(lost.Name, true, codes.FailedPrecondition, codes.NotFound) // the deferred erasure may have replaced it
		c.compact()
		c.awaitStorage(0, 0)
		c.await("the status is clear", func(n *Node) bool { return len(n.engine.Problems.List()) == 0 })
		if found := c.Find(c.urls[0], erasedText); len(found) > 0 || c.history("b") != keptText {
			t.Errorf("the deleted grain is in %v, and the other has %q", found, c.history("b"))
		}
	})
}

func TestNewLeaderFinishesDeferredErasures(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, true, false)
		c.sealed(func() { c.write("b", keptText) })
		path := filepath.Join(c.urls[0], c.sealed(func() { c.write("a", erasedText) }).Name)
		c.sealed(func() { c.write("b", "later") })
		c.await("no log has the segment", func(n *Node) bool {
			h, _ := n.engine.Get(1).History()
			return h.Truncated >= h.Segments[len(h.Segments)-1].First
		})
		intact, err := os.ReadFile(path)
		c.must(err)
		c.must(os.Remove(path))
		c.delete("a")
		c.compact()
		c.awaitStorage(1, 1)
		c.kill(0)
		c.must(os.WriteFile(path, intact, 0o600))
		c.start(0)
		c.awaitStorage(0, 0)
	})
}

func TestUnreachableArchiveLosesNoSegment(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, true, false)
		s := c.sealed(func() { c.write("a", keptText) })
		c.down.Store(true)
		c.abandon(s.Name, true, codes.FailedPrecondition)
		c.down.Store(false)
		c.must(os.Rename(c.urls[0], c.urls[0]+".unmounted"))
		c.abandon(s.Name, true, codes.FailedPrecondition)
		c.awaitStorage(0, 0)
		c.abandon("local/1/1-0000000000000000.seg", true, codes.NotFound)

		namespace, _, _ := strings.Cut(s.Name, "/")
		c.must(archive.PutBytes(t.Context(), archive.NewDir(vfs.Default, c.urls[0]), namespace+"/emptied", nil))
		c.abandon(s.Name, true, codes.OK)
	})
}

func TestAbandonSharedSegmentNeedsEveryMember(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 3, true, false)
		c.sealed(func() { c.write("a", "1") })
		lost := c.sealed(func() { c.write("a", "2") })
		c.await("no log has the segment", func(n *Node) bool {
			h, _ := n.engine.Get(1).History()
			return h.Truncated >= lost.Last
		})
		c.kill(2)
		c.must(os.Remove(filepath.Join(c.urls[0], lost.Name)))
		c.abandon(lost.Name, true, codes.FailedPrecondition)
		c.start(2)
		c.settled(3)
		c.abandon(lost.Name, true, codes.OK)
	})
}

func TestReadersNoticeAnAbandonedSegment(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newTallies(t, 1)
		c.sealed(func() { c.send("a", "early") })
		lost := c.sealed(func() { c.send("b", "early", "late", "only") })
		c.sealed(func() { c.send("c", "early", "late") })
		c.must(os.Remove(filepath.Join(c.dirs[0], "segments", lost.Name)))
		c.abandon(lost.Name, true, codes.OK)
		c.upgrade()

		for _, from := range []string{"note_events", "note_replies", "notes", "note_events WHERE key = 'early'",
			"note_events WHERE key = 'late'", "note_events WHERE key = 'only'"} {
			_, err := sqlv1.NewSQLServiceClient(c.Conn).Query(t.Context(),
				&sqlv1.QueryRequest{Sql: "SELECT count(*) FROM " + from})
			wantErrorWith(t, err, "abandoned segment")
		}
		for _, keys := range []scan.KeyRange{scan.Prefix("e"), scan.Key("early")} {
			for want, times := range map[string]scan.Interval{"a": {To: lost.MinTime}, "c": {From: lost.MaxTime + 1}} {
				c.expectRows(scan.Request{Source: scan.Events, Name: "note", Keys: keys, Time: times}, nil, want, "early")
			}
		}

		last, err := c.rebuild(t.Context(), 0, "", func(*granaryv1.RebuildKindResponse) {})
		if wantErrorWith(t, err, "was abandoned"); last != nil {
			t.Errorf("the rebuild began: %v", last)
		}

		h, _ := c.procs[0].node.engine.Get(1).History()
		page, err := granaryv1.NewReplayServiceClient(c.Conn).ReadRecords(t.Context(), &granaryv1.ReadRecordsRequest{
			Kind: "note", Range: &granaryv1.JournalRange{Shard: 1, LastHash: math.MaxUint64, LastIndex: h.Sealed}})
		if c.must(err); !page.Expired {
			t.Error("a replay does not learn of the gap")
		}

		n := c.procs[0].node
		b, start, read := broker.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{}), []*brokerv1.Point{{}}, ""
		merge := b.Merge(broker.Source{Selector: published.Selector{Kind: "note"}}, 0, start, start) // the reader of views
		_, err = merge.Read(t.Context(), func(_ *entry.Header, r *entry.Record, _ bool) (bool, error) {
			if r.Type == entry.Input && r.Kind == "note" {
				read += fmt.Sprint(string(r.Key), r.Seq, " ")
			}
			return true, nil
		})
		if c.must(err); read != "early1 early3 late2 " || merge.Gaps != 1 {
			t.Errorf("a view reads %q and counts %d gaps", read, merge.Gaps)
		}
	})
}

func TestAbandonSegmentOfSplitShards(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 3, false, false)
		c.sealed(func() { c.write("a", "1") })
		lost := c.sealed(func() {
			for _, key := range []string{"a", "b", "c", "d"} {
				c.write(key, "2")
			}
		})
		c.sealed(func() { c.write("a", "3"); c.write("gone", erasedText) })
		c.split(0, 1)
		path := func(node int) string { return filepath.Join(c.dirs[node], "segments", lost.Name) }
		c.kill(2)
		c.must(os.Remove(path(0)))
		c.must(os.Truncate(path(1), 10))
		c.abandon(lost.Name, true, codes.FailedPrecondition) // the absent node has a copy
		c.must(os.Remove(path(2)))
		c.start(2)
		c.settled(3)
		c.delete("gone")
		c.compact()
		c.awaitStorage(1, 1)

		r := c.abandon(lost.Name, false, codes.OK)
		if r.Abandoned || !slices.Equal(r.Shards, []uint64{1, 2}) || !slices.Equal(r.Streams, []string{"notes"}) ||
			!slices.Equal(r.Grains, []string{"note/a", "note/b", "note/c", "note/d"}) || r.Segment.LastIndex != lost.Last {
			t.Errorf("described as %v", r)
		}
		c.messages("", codes.DataLoss)
		c.abandon(lost.Name, true, codes.OK)
		c.awaitStorage(0, 0)
		c.compact()
		if _, err := os.Stat(path(1)); err == nil {
			t.Error("the corrupt copy remains")
		}
		c.messages("", codes.OutOfRange)
		c.state("a", 2, codes.OutOfRange)
		if now, first := c.state("a", 0, codes.OK), c.state("a", 1, codes.OK); now != "123" || first != "1" {
			t.Errorf("the state is %q, and was %q", now, first)
		}
	})
}

func TestLostSegmentIsSealedAgainFromTheLog(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, true, false)
		c.write("a", keptText)
		c.write("b", "makes the first write applied")
		s := c.sealByHand(c.procs[0].node.engine.Get(1).Status().Applied)
		c.await("the segment is back, and the log truncated", func(n *Node) bool {
			h, _ := n.engine.Get(1).History()
			_, err := os.Stat(filepath.Join(c.urls[0], s.Name))
			return err == nil && h.Truncated >= s.Last
		})
		if c.history("a") != keptText {
			t.Error("the history is gone")
		}
	})
}

// sealByHand lists a segment without storing it.
func (c *retaining) sealByHand(upto uint64) entry.Segment {
	n := c.procs[0].node
	namespace := n.store.Identity().StoreID
	c.must(archive.PutBytes(c.t.Context(), archive.NewDir(vfs.Default, c.urls[0]), namespace+"/other", nil))
	w := segment.NewWriter(io.Discard)
	_, err := n.store.WriteSegment(w, 1, persistence.Place{Lineage: 1}, upto, math.MaxInt)
	c.must(err)
	info, err := w.Finish(layout.Name{Namespace: namespace, Shard: 1, Version: 1}.String())
	c.must(err)
	n.engine.Get(1).Post(actors.ChangeManifest{Change: entry.ManifestChange{Add: []entry.Segment{entry.Segment(info)}}})
	return entry.Segment(info)
}

func TestBackupWithALostSegment(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ctx, r := t.Context(), testclient.NewRepository(t)
		b := standaloneBank(t, t.TempDir(), ArchiveOptions{})
		b.sealed(func() { b.transfer(0, bankRound) })
		lost := b.sealed(func() { b.transfer(bankRound, bankRound) })
		at := time.Now()
		b.transfer(2*bankRound, bankRound)
		b.must(os.Remove(filepath.Join(b.dirs[0], "segments", lost.Name)))
		_, err := r.Create(ctx, b.BackupSource(), false)
		wantErrorWith(t, err, "granary storage abandon "+lost.Name)

		source := b.BackupSource()
		source.AllowLost = true
		m, err := r.Create(ctx, source, false)
		if b.must(err); !slices.Equal(m.Lost(), []string{lost.Name}) {
			t.Errorf("the backup records %v as lost", m.Lost())
		}
		refusesReplay := func(m *backup.Manifest) {
			t.Helper()
			_, err := r.Restore(ctx, backup.RestoreOptions{Dir: t.TempDir(), Backup: m.ID, At: at})
			wantErrorWith(t, err, "cannot replay up to")
			wantErrorWith(t, r.History(ctx, m, m.Shards[0].ID, func(*entry.Reader) error { return nil }),
				"has removed history")
		}
		refusesReplay(m)
		restored := standaloneBank(t, b.Restore(r, backup.RestoreOptions{}), ArchiveOptions{})
		restored.abandon(lost.Name, true, codes.OK)
		restored.stopAndVerify()

		b.abandon(lost.Name, true, codes.OK)
		b.compact()
		if m = b.BackUp(r); len(m.Lost()) > 0 {
			t.Errorf("after the segment was abandoned, the backup lacks %v", m.Lost())
		}
		refusesReplay(m)
		b.stopAndVerify()
		restored = standaloneBank(t, b.Restore(r, backup.RestoreOptions{}), ArchiveOptions{})
		restored.transfer(3*bankRound, bankRound)
		restored.stopAndVerify()
	})
}
