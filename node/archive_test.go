package node

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/granary-dev/granary/persistence/archive"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// archiving is a cluster with one shard whose archivers retry and collect quickly.
type archiving struct {
	*three
	urls []string // the shared directory of each node, or ""
	down atomic.Bool
	tune func(*ProcessOptions)
}

func newArchiving(t *testing.T, nodes int) *archiving {
	c := &archiving{three: newThree(t, nodes, 1), urls: make([]string, nodes)}
	fs := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(errorfs.Op) error {
		if c.down.Load() {
			return errorfs.ErrInjected
		}
		return nil
	}))
	c.change = func(i int, o *ProcessOptions) {
		if o.Cluster.Expect = 3; nodes < 3 {
			o.Cluster = ClusterOptions{} // standalone
		}
		o.Archive.RewriteInterval, o.Archive.SealAge = 100*time.Millisecond, 100*time.Millisecond
		if c.urls[i] != "" {
			o.Archive.Shared = archive.NewDir(fs, c.urls[i])
		}
		if c.tune != nil {
			c.tune(o)
		}
	}
	return c
}

func (c *three) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *three) compact() {
	c.t.Helper()
	var id uint64
	c.await("the compaction is done", func(n *Node) bool {
		r, err := n.engine.Archiver.Compact(c.t.Context(), id)
		c.must(err)
		id = r.Id
		return r.Done
	})
}

func (c *archiving) awaitTruncated() {
	c.t.Helper()
	c.await("all events have left the log", func(n *Node) bool {
		h, ok := n.engine.Get(1).History()
		return ok && h.Truncated >= max(h.LastEvent, 1)
	})
}

func (c *archiving) awaitStatus(node int, text string) {
	c.t.Helper()
	c.await("the status has "+text, func(*Node) bool {
		return strings.Contains(c.procs[node].node.admin.View().Health().Sentence, text)
	})
}

// awaitHistory waits until the grains of [three.count] have so many readable records.
func (c *archiving) awaitHistory(node, want int) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[node].Addr())
	c.must(err)
	defer conn.Close()
	c.await(fmt.Sprint(want, " records are readable"), func(*Node) bool {
		got := 0
		for i := range 50 {
			r, _ := granaryv1.NewGrainServiceClient(conn).History(c.t.Context(),
				&granaryv1.HistoryRequest{Grain: fmt.Sprint("probe/p", i)})
			got += len(r.GetRecords())
		}
		return got == want
	})
}

func segmentsIn(dir ...string) []string {
	paths, _ := filepath.Glob(filepath.Join(filepath.Join(dir...), "*", "*", "*.seg"))
	return paths
}

func TestArchiveOutageDelaysSealing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 1)
		c.urls[0] = t.TempDir()
		c.down.Store(true)
		c.start(0)
		c.count(0, 0, 100)
		c.awaitStatus(0, "degraded: node 1 cannot")
		c.awaitHistory(0, 100)
		c.down.Store(false)
		c.awaitTruncated()
		c.awaitStatus(0, "healthy")
		c.kill(0)

		c.down.Store(true)
		c.start(0)
		if c.count(0, 100, 100); c.total(0) != 200 {
			t.Error("grains lost events during the outage")
		}
		c.down.Store(false)
		c.awaitHistory(0, 200)
	})
}

func TestArchiveURLMistakeWritesNothing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 1)
		c.urls[0] = t.TempDir()
		c.start(0)
		c.count(0, 0, 50)
		c.awaitTruncated()
		other := t.TempDir()
		for _, c.urls[0] = range []string{other, ""} {
			c.kill(0)
			log, err := os.CreateTemp(t.TempDir(), "log")
			c.must(err)
			defer log.Close()
			c.tune = func(o *ProcessOptions) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) }
			c.start(0)
			c.count(0, 50, 50)
			c.await("sealing is refused", func(*Node) bool {
				text, _ := os.ReadFile(log.Name())
				return strings.Contains(string(text), "cannot seal shard 1")
			})
			c.awaitStatus(0, "degraded: node 1 cannot")
			if stray := append(segmentsIn(other), segmentsIn(c.dirs[0], "segments")...); len(stray) > 0 {
				t.Errorf("sealed outside the cluster's archive: %v", stray)
			}
		}
	})
}

func TestArchiveFencesCopiedDirectory(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 2)
		c.urls[0] = t.TempDir()
		c.urls[1] = c.urls[0]
		c.start(0)
		c.kill(0)
		c.must(os.CopyFS(c.dirs[1], os.DirFS(c.dirs[0])))
		c.start(0)
		c.count(0, 0, 50)
		c.awaitTruncated()
		c.start(1)
		c.count(1, 0, 100)
		c.awaitStatus(1, "a newer copy of this data directory")
		c.awaitHistory(0, 50)
	})
}

func TestArchiveSharedByTwoClusters(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 2)
		c.urls[0] = t.TempDir()
		c.urls[1] = c.urls[0]
		c.start(0, 1)
		c.count(0, 0, 50)
		c.count(1, 0, 100)
		c.awaitTruncated()
		c.compact()
		c.awaitHistory(0, 50)
		c.awaitHistory(1, 100)
	})
}

func TestArchiveErasesAndCollectsUnforced(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 1)
		c.urls[0] = t.TempDir()
		c.tune = func(o *ProcessOptions) { o.Archive.EraseDelay, o.Archive.SealAge = time.Millisecond, time.Hour }
		c.start(0)
		c.count(0, 0, 100)
		c.compact()
		h, _ := c.procs[0].node.engine.Get(1).History()
		c.split(0, 1)
		conn, err := testclient.Dial(c.procs[0].Addr())
		c.must(err)
		defer conn.Close()
		_, err = granaryv1.NewRetentionServiceClient(conn).DeleteGrain(t.Context(),
			&granaryv1.DeleteGrainRequest{Grain: "probe/p7"})
		c.must(err)
		c.await("both halves have given up the shared segment", func(*Node) bool {
			return !slices.Contains(segmentsIn(c.urls[0]), filepath.Join(c.urls[0], h.Segments[0].Name))
		})
		c.awaitHistory(0, 98)
	})
}

func TestArchiveMergesOldSegments(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 1)
		c.start(0)
		for i := range 2 {
			c.count(0, 50*i, 50)
			c.compact()
		}
		before := len(segmentsIn(c.dirs[0], "segments"))
		c.kill(0)
		c.tune = func(o *ProcessOptions) { o.Now = func() time.Time { return time.Now().AddDate(0, 0, 9) } }
		c.start(0)
		c.await("segments are merged", func(*Node) bool { return len(segmentsIn(c.dirs[0], "segments")) < before })
		c.awaitHistory(0, 100)
	})
}

func TestArchiveMigrationWaitsForAgreement(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 3)
		c.start(0, 1, 2)
		c.count(0, 0, 100)
		c.awaitTruncated()
		restart := func(urls ...string) {
			for i := range 3 {
				c.kill(i)
			}
			c.urls = urls
			c.start(0, 1, 2)
		}
		shared := t.TempDir()
		restart(shared, t.TempDir(), t.TempDir())
		c.awaitStatus(0, "set the same --archive on all nodes")
		if s := c.procs[0].node.engine.Archiver.Storage(t.Context()).Shards[0]; s.ArchiveBytes != 0 {
			t.Fatalf("committed a segment that a replica cannot read: %v", s)
		}
		restart(shared, shared, shared)
		c.compact()
		for _, dir := range c.dirs {
			if left := segmentsIn(dir, "segments"); len(left) > 0 {
				t.Errorf("local segments remain: %v", left)
			}
		}
		c.awaitHistory(2, 100)
	})
}

func TestArchiveLocalSegmentsFollowReplicas(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 4)
		c.tune = func(o *ProcessOptions) { o.Archive.ScrubInterval = time.Second }
		c.start(0, 1, 2)
		c.count(0, 0, 100)
		c.compact()
		first := segmentsIn(c.dirs[0], "segments")[0]
		intact, err := os.ReadFile(first)
		c.must(err)
		on := func(node int) string { return strings.Replace(first, c.dirs[0], c.dirs[node], 1) }
		has := func(node int) bool {
			data, _ := os.ReadFile(on(node))
			return slices.Equal(data, intact)
		}
		c.must(os.Remove(on(0)))
		c.must(os.WriteFile(on(1), make([]byte, len(intact)), 0o600))
		c.await("both copies are repaired", func(*Node) bool { return has(0) && has(1) })

		c.start(3)
		c.await("four nodes are members", func(n *Node) bool { return n.dir.Size() == 4 })
		_, err = c.cluster(0).DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: "n3", Force: true})
		c.must(err)
		if c.hasLeft(c.id(2)); !has(3) {
			t.Error("the drain ended before the new replica had the segment")
		}
		c.awaitHistory(3, 100)
	})
}

func TestArchiveRebuildFromPeers(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 3)
		c.start(0, 1, 2)
		c.count(0, 0, 100)
		c.awaitTruncated()
		c.loseWAL(0)
		c.must(os.RemoveAll(filepath.Join(c.dirs[0], "segments")))
		c.start(0)
		c.await("the replacement votes", func(*Node) bool {
			h, _ := c.procs[0].node.engine.Get(1).History()
			return slices.Contains(h.Conf.GetVoters(), c.procs[0].node.engine.Get(1).Status().ID)
		})
		if len(segmentsIn(c.dirs[0], "segments")) == 0 {
			t.Error("the replacement votes without segments")
		}
		c.awaitHistory(0, 100)
	})
}

func TestArchiveKeepsSplitEntryForAbsentVoter(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newArchiving(t, 3)
		c.tune = func(o *ProcessOptions) { o.Archive.SealAge = time.Hour }
		c.start(0, 1, 2)
		c.count(0, 0, 50)
		c.settled(3)
		id := c.procs[2].node.engine.Get(1).Status().ID
		c.kill(2)
		c.count(0, 50, 50)
		child := c.split(0, 1)
		_, err := c.procs[0].node.engine.Archiver.Compact(t.Context(), 0)
		c.must(err)
		c.await("both halves are sealed", func(n *Node) bool {
			return strings.Contains(n.engine.Archiver.NodeStorage().Compaction, "truncate")
		})
		c.start(2)
		c.compact()
		if st := c.procs[2].node.engine.Get(child).Status(); st.ID != id || st.Err != nil {
			t.Errorf("replica %x missed the split: %+v", id, st)
		}
	})
}
