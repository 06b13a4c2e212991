// Package testnode starts nodes inside a test and stops them when it ends.
//
// Unset options default to an in-memory file system, the built-in kinds and two shards. Set DataDir without FS to use
// the disk.
package testnode

import (
	"cmp"
	"context"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit"
)

// Start starts a node without a gateway. The test may close or kill it early.
func Start(t testing.TB, o node.Options) *node.Node {
	t.Helper()
	n, err := node.Start(t.Context(), withDefaults(o))
	if err != nil {
		t.Fatal(err)
	}
	testkit.Cleanup(t, func() {
		if err := n.Close(); err != nil {
			t.Errorf("closing the node: %v", err)
		}
	})
	return n
}

// Server is a node with its gateway.
type Server struct {
	*node.Process
	// Conn is a plaintext connection from [client.Dial].
	Conn *grpc.ClientConn

	t       testing.TB
	stopped sync.Once
}

// Serve starts a node and its gateway, by default on a free loopback port.
func Serve(t testing.TB, o node.ProcessOptions) *Server {
	t.Helper()
	o.Options, o.Listen = withDefaults(o.Options), cmp.Or(o.Listen, "127.0.0.1:0")
	p, err := node.Serve(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Process: p, t: t}
	testkit.Cleanup(t, s.Stop)
	if s.Conn, err = client.Dial(p.Addr()); err != nil {
		t.Fatal(err)
	}
	return s
}

// Stop shuts the server down and fails the test on an error.
func (s *Server) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		s.t.Errorf("stopping the node: %v", err)
	}
}

// Shutdown closes Conn and calls [node.Process.Shutdown]. Later calls do nothing.
func (s *Server) Shutdown(ctx context.Context) (err error) {
	s.stopped.Do(func() {
		if s.Conn != nil {
			_ = s.Conn.Close() // the test may have closed it
		}
		err = s.Process.Shutdown(ctx)
	})
	return err
}

func withDefaults(o node.Options) node.Options {
	if o.DataDir == "" {
		o.DataDir = "data"
		if o.FS == nil {
			o.FS = vfs.NewMem()
		}
	}
	if o.Catalog == nil {
		o.Catalog = catalog.Builtin()
	}
	if o.Shards = cmp.Or(o.Shards, 2); o.Cluster == nil { // on its own, a node has no outages
		o.MinLookupTimeout = cmp.Or(o.MinLookupTimeout, testkit.Timeout)
	}
	return o
}
