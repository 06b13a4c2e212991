// Package network opens the sockets of the CLI and those between nodes.
//
// A test can replace its variables with a network in memory, so that a whole cluster runs in simulated time.
package network

import (
	"context"
	"net"

	"github.com/hashicorp/memberlist"
)

// Gossip is a node's gossip port. It opens its connections with [Dial].
type Gossip interface {
	memberlist.NodeAwareTransport
	GetAutoBindPort() int
}

var (
	// Dial connects to a TCP port.
	Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	// Listen opens a TCP port.
	Listen = func(ctx context.Context, address string) (net.Listener, error) {
		return new(net.ListenConfig).Listen(ctx, "tcp", address)
	}
	// ListenGossip opens a port for TCP and UDP.
	ListenGossip = func(cfg *memberlist.NetTransportConfig) (Gossip, error) { return memberlist.NewNetTransport(cfg) }
)
