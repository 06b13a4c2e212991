// Package integration tests apps on whole nodes: through restarts, failovers, splits, backups and full disks.
package integration

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/netaddr"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

const oneDay = 24 * time.Hour

const erasedKey, erasedText, keptText = testclient.ErasedKey, testclient.ErasedText, testclient.KeptText

func TestMain(m *testing.M) {
	testkit.DefaultFlags(map[string]string{"test.parallel": "4"})
	if !testkit.Race {
		debug.SetGCPercent(400) // as in the granary binary
	}
	vfs.Default = testdisk.Unsynced(vfs.Default)
	os.Exit(m.Run())
}

func errorOf[T any](_ T, err error) error { return err }

// cluster is a standalone node or three members, with two shards and a clock that the test moves. It seals, expires
// and erases only when it is compacted or a day passes. Its client calls the first node.
type cluster struct {
	testclient.Client
	procs        []*node.Process // nil while stopped
	conns        []*grpc.ClientConn
	dirs, gossip []string
	tune         func(*node.ProcessOptions) // may be nil
	skew         atomic.Int64
	// archive is a directory that all nodes share, or "".
	archive     string
	archiveDown atomic.Bool
}

func newCluster(t *testing.T, nodes int, tune func(*node.ProcessOptions)) *cluster {
	c := newStoppedCluster(t, nodes, tune)
	c.startAll()
	return c
}

func newStoppedCluster(t *testing.T, nodes int, tune func(*node.ProcessOptions)) *cluster {
	c := &cluster{procs: make([]*node.Process, nodes), conns: make([]*grpc.ClientConn, nodes),
		gossip: simtime.Addresses(t, nodes), tune: tune}
	c.T = t
	for range nodes {
		c.dirs = append(c.dirs, t.TempDir())
	}
	t.Cleanup(c.killAll)
	return c
}

func (c *cluster) options(i int) node.ProcessOptions {
	all, err := grains.NewCatalog(append(slices.Concat(queue.Kinds(), kinds.All()), retention.Kind.MustDefine())...)
	c.Must(err)
	o := node.ProcessOptions{Metrics: true, Listen: net.JoinHostPort(netaddr.Host(c.gossip[i]), "0")}
	o.Options = node.Options{DataDir: c.dirs[i], Catalog: all, Shards: 2, CheckpointRecords: 100, Now: c.now}
	o.Archive.SealAge, o.Archive.RewriteInterval, o.Archive.RetryInterval = time.Hour, oneDay, 100*time.Millisecond
	if len(c.procs) > 1 {
		o.Cluster = node.ClusterOptions{Name: "test", NodeName: fmt.Sprint("n", i+1), ListenPeer: o.Listen,
			ListenGossip: c.gossip[i], Seeds: c.gossip, Expect: len(c.procs), Insecure: true}
	}
	if c.archive != "" {
		o.Archive.Shared = archive.NewDir(errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(c.archiveFault)), c.archive)
	}
	if os.Getenv("GRANARY_TEST_LOG") != "" {
		o.Logger = slog.New(slog.NewTextHandler(c.T.Output(), nil)).With("n", i+1)
	}
	if c.tune != nil {
		c.tune(&o)
	}
	return o
}

func (c *cluster) archiveFault(errorfs.Op) error {
	if c.archiveDown.Load() {
		return errorfs.ErrInjected
	}
	return nil
}

// onVolume puts a standalone node on a disk that the test can fill.
func onVolume(disk *testdisk.Volume) func(*node.ProcessOptions) {
	return func(o *node.ProcessOptions) { disk.Dir, o.FS, o.ReserveBytes = o.DataDir, disk, testdisk.Reserve }
}

func (c *cluster) startAll() {
	c.T.Helper()
	c.start([]int{0, 1, 2}[:len(c.procs)]...)
	if len(c.procs) > 1 {
		c.awaitReplicated()
	}
}

// start starts some nodes at once.
func (c *cluster) start(nodes ...int) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), testkit.Timeout)
	defer cancel()
	errs := make([]error, len(c.procs))
	var started sync.WaitGroup
	for _, i := range nodes {
		o := c.options(i)
		started.Go(func() { c.procs[i], errs[i] = node.Serve(ctx, o) })
	}
	started.Wait()
	c.Must(errors.Join(errs...))
	for _, i := range nodes {
		c.conns[i] = testclient.Connect(c.T, c.procs[i].Addr())
	}
	if slices.Contains(nodes, 0) { // the node has a new port
		c.Conn, c.Catalog, c.Router = c.conns[0], c.options(0).Catalog, c.procs[0].Node().Router()
	}
}

// kill stops a node without a checkpoint or a leadership transfer.
func (c *cluster) kill(i int) {
	p := c.procs[i]
	if p == nil {
		return
	}
	c.procs[i] = nil
	p.Node().Kill()
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = p.Shutdown(ended) // stops the gateway, and fails to drain
}

func (c *cluster) killAll() {
	for i := range c.procs {
		c.kill(i)
	}
}

func (c *cluster) stopAndVerify() {
	c.T.Helper()
	c.killAll()
	for i, dir := range c.dirs {
		o := c.options(i)
		c.Verify(verify.Options{Dir: dir, Archive: o.Archive.Shared, Catalog: o.Catalog})
	}
}

func (c *cluster) now() time.Time { return time.Now().Add(time.Duration(c.skew.Load())) }

// jump moves the clock, which may pause retention.
func (c *cluster) jump(d time.Duration) { c.skew.Add(int64(d)) }

// pass moves the clock as if the cluster had been running.
func (c *cluster) pass(d time.Duration) {
	c.jump(d)
	c.Resume()
}

// restartAfter stops the first node gracefully, and starts it after an outage.
func (c *cluster) restartAfter(outage time.Duration) {
	c.T.Helper()
	p := c.procs[0]
	c.procs[0] = nil
	c.Must(p.Shutdown(c.T.Context()))
	c.jump(outage)
	c.start(0)
}
