package backup_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/samples/probe"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/verify"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

var catalog = testapp.Catalog(probe.Kind.MustDefine(), keyring.Kind.MustDefine(), review.Kind.MustDefine())

// cluster is a node whose clock a test can advance, and its backups.
type cluster struct {
	*testnode.Server
	t        *testing.T
	dir      string
	ahead    atomic.Int64
	app      *testapp.Client
	services *apps.Services
	backups  *backup.Repository
	bank     bank
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, backups: &backup.Repository{Store: archive.NewDir(vfs.NewMem(), "backups")}}
	c.start()
	return c
}

// open starts a node on a restored directory, with its clock at a time.
func (c *cluster) open(r *backup.Restored, at time.Time) *cluster {
	restored := &cluster{t: c.t, dir: r.Dir, backups: c.backups}
	restored.advance(time.Until(at))
	restored.start()
	return restored
}

func (c *cluster) start() {
	c.Server = testnode.Serve(c.t, node.ProcessOptions{Options: node.Options{DataDir: c.dir, Catalog: catalog, Now: c.now},
		Connectors: &c.bank})
	c.app = testapp.New(c.t, c.Conn)
	c.app.App = "shop"
	c.services = apps.New(catalog, c.Node().Router(), shardcall.SystemClock{})
}

func (c *cluster) now() time.Time          { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *cluster) advance(d time.Duration) { c.ahead.Add(int64(d)) }

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) get(grain string, state proto.Message) {
	c.t.Helper()
	c.must(c.services.Grains.Get(c.t.Context(), grain, state))
}

func (c *cluster) ask(grain string, event proto.Message) {
	c.t.Helper()
	_, err := c.services.Grains.CommitToAll(c.t.Context(), event, grain)
	c.must(err)
}

// awaitSends waits for the longest chain of sends: from a label to its id grain, the owner and the trainer.
func (c *cluster) awaitSends() {
	for range 5 {
		c.must(c.services.Erase.Barrier.AwaitAll(c.t.Context()))
	}
}

// compact applies retention as of the advanced clock, and erases the deleted grains.
func (c *cluster) compact() {
	c.t.Helper()
	_, err := v1.NewRetentionServiceClient(c.Conn).ResumeRetention(c.t.Context(), &v1.ResumeRetentionRequest{})
	c.must(err)
	req := &v1.CompactStorageRequest{}
	testkit.Eventually(c.t, "the end of the compaction", func() bool {
		res, err := v1.NewStorageServiceClient(c.Conn).CompactStorage(c.t.Context(), req)
		c.must(err)
		req.Id = res.Id
		return res.Done
	})
}

func (c *cluster) backUp() *backup.Manifest {
	c.t.Helper()
	source := backup.Cluster{Conn: c.Conn, Timeout: testkit.Timeout, RetryFor: testkit.Timeout}
	m, err := c.backups.Create(c.t.Context(), source, false)
	c.must(err)
	return m
}

func (c *cluster) tryRestore(o backup.RestoreOptions) (*backup.Restored, error) {
	o.Dir = c.t.TempDir()
	return c.backups.Restore(c.t.Context(), o)
}

func (c *cluster) restore(o backup.RestoreOptions) *backup.Restored {
	c.t.Helper()
	r, err := c.tryRestore(o)
	c.must(err)
	return r
}

func (c *cluster) stopAndVerify() {
	c.t.Helper()
	c.Stop()
	report, err := verify.Run(c.t.Context(), verify.Options{Dir: c.dir, Catalog: catalog})
	c.must(err)
	if !report.OK() {
		c.t.Errorf("verify: %v", report.Findings[:min(5, len(report.Findings))])
	}
}

// count returns the number of an app's helper grains of a kind.
func (c *cluster) count(kind string) (n int) {
	for _, shard := range c.services.Grains.AllShards() {
		list := &actors.List{Kind: kind, Limit: 100}
		c.must(c.services.Grains.Caller.Fetch(c.t.Context(), shard, &actors.Read{List: list}))
		n += len(list.Grains)
	}
	return n
}
