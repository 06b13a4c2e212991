package simnet

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/granary-dev/granary/internal/network"
)

// clientLatency is the delay between a client and a node, in each direction. Computing takes no simulated time, so
// without it consecutive calls would have equal timestamps, and a client that calls in a loop would stop the clock.
const clientLatency = 500 * time.Microsecond

// DialClient connects a client to a node. In memory, the connection has a latency.
func DialClient(ctx context.Context, address string) (net.Conn, error) {
	conn, err := network.Dial(ctx, address)
	if err != nil || !inMemory(address) {
		return conn, err
	}
	return delayedConn{conn}, nil
}

// HTTPClient returns a client that connects with [DialClient].
func HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return DialClient(ctx, address) },
		DisableKeepAlives: true, // bufconn may apply a request's deadline to the next one
	}}
}

type delayedConn struct{ net.Conn }

func (c delayedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(clientLatency)
	return n, err
}

func (c delayedConn) Write(p []byte) (int, error) {
	time.Sleep(clientLatency)
	return c.Conn.Write(p)
}
