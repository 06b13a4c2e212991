package lives_test

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/granary-dev/granary/node"
	model "github.com/granary-dev/granary/test/lives"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

var catalog = testapp.Catalog()

// server is a node with its gateway and workers. Its disk and network are in memory, so it can run in simulated time.
type server struct {
	process *node.Process
	conn    *grpc.ClientConn
	disk    *vfs.MemFS
	// retentionInterval is 0 for the default.
	retentionInterval time.Duration
	ahead             atomic.Int64
}

// now advances with each call, because simulated time stands still while the node works.
func (s *server) now() time.Time {
	return time.Now().Add(time.Duration(s.ahead.Add(int64(time.Microsecond))))
}

// skip moves the node's clock without the cost of running its timers, and then waits for a retention pass.
func (s *server) skip(d time.Duration) {
	s.ahead.Add(int64(d))
	time.Sleep(2 * s.retentionInterval)
}

// clock returns the node's time as an event time.
func (s *server) clock() time.Duration { return s.now().Sub(model.Epoch) }

// reach moves the node's clock to an event time, unless that has passed.
func (s *server) reach(at time.Duration) { s.ahead.Add(int64(max(0, at-s.clock()))) }

func (s *server) start(ctx context.Context) {
	listener := bufconn.Listen(64 << 10)
	o := node.Options{Catalog: catalog, Shards: 2, DataDir: "data", FS: s.disk, Now: s.now}
	o.Archive.RewriteInterval = s.retentionInterval
	o.Archive.SealAge = 30 * 24 * time.Hour // only on request
	s.process = must(node.Serve(ctx, node.ProcessOptions{Options: o, Listener: listener}))
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
	s.conn = must(grpc.NewClient("passthrough:///memory", grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials())))
}

func (s *server) stop(ctx context.Context) error {
	process := s.process
	if process == nil {
		return nil
	}
	s.process = nil
	_ = s.conn.Close() // fails only if it is closed
	return process.Shutdown(ctx)
}

// restart keeps only the synced data if the node crashes.
func (s *server) restart(ctx context.Context, crash bool) {
	if crash {
		s.disk = s.disk.CrashClone(vfs.CrashCloneCfg{})
	}
	succeed(s.stop(ctx))
	s.start(ctx)
}
