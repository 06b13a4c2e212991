// Package testclient makes the calls that tests of whole nodes have in common, and fails the test on an error.
//
// It does not import package node, so the tests inside that package can use it.
package testclient

import (
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simnet"
)

// Client calls one node of a cluster.
type Client struct {
	T    *testing.T
	Conn *grpc.ClientConn
	// Catalog and Router are the node's. They serve what the API does not.
	Catalog *grains.Catalog
	Router  routing.Router
}

// Dialer lets a gRPC client reach nodes in memory as well as on sockets.
var Dialer = grpc.WithContextDialer(simnet.DialClient)

// Dial is [client.Dial] with [Dialer].
func Dial(target string) (*grpc.ClientConn, error) { return client.Dial(target, Dialer) }

// Connect returns a connection from [Dial] that is closed when the test ends.
func Connect(t *testing.T, target string) *grpc.ClientConn {
	t.Helper()
	conn, err := Dial(target)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Cleanup(t, func() { _ = conn.Close() })
	return conn
}

// ErrorOf drops the response of a call.
func ErrorOf[T any](_ T, err error) error { return err }

// Must ends the test on an error.
func (c Client) Must(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

// Retry repeats a call while the cluster is unavailable, and expects a code.
func (c Client) Retry(want codes.Code, call func() error) {
	c.T.Helper()
	err := call()
	for start := time.Now(); status.Code(err) == codes.Unavailable && time.Since(start) < testkit.Timeout; err = call() {
		time.Sleep(20 * time.Millisecond)
	}
	if status.Code(err) != want {
		c.T.Fatalf("got %v, want %v", err, want)
	}
}

// Expect reports a difference, and lets the test continue.
func (c Client) Expect(got, want string) {
	c.T.Helper()
	if got != want {
		c.T.Errorf("got %q, want %q", got, want)
	}
}
