// Package simnet is a network in memory, over which whole clusters run in simulated time.
//
// Importing it replaces the functions of package network. The hosts from [NewHost] are then in memory, and all others
// remain sockets, so both kinds of tests can run in one process.
package simnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/memberlist"
	"google.golang.org/grpc/test/bufconn"

	"github.com/granary-dev/granary/internal/network"
)

// hosts are loopback addresses, so code that bypasses package network does not leave the machine.
var hosts = netip.MustParsePrefix("127.255.0.0/16")

var (
	ports              sync.Map // of *port, by address
	lastHost, lastPort atomic.Uint32
	noSockets          atomic.Bool
)

func init() {
	dialSocket, listenSocket, listenGossipSocket := network.Dial, network.Listen, network.ListenGossip
	network.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		if !inMemory(address) {
			return dialSocket(ctx, address)
		}
		return dial(ctx, address)
	}
	network.Listen = func(ctx context.Context, address string) (net.Listener, error) {
		if !inMemory(address) {
			return listenSocket(ctx, address)
		}
		return listen(address)
	}
	network.ListenGossip = func(cfg *memberlist.NetTransportConfig) (network.Gossip, error) {
		address := fmt.Sprint(cfg.BindAddrs[0], ":", cfg.BindPort)
		if !inMemory(address) {
			return listenGossipSocket(cfg)
		}
		return listenGossip(address)
	}
}

// NewHost returns the IP address of a host in memory that no other test has.
func NewHost() string {
	n := lastHost.Add(1)
	return fmt.Sprintf("127.255.%d.%d", n/256, n%256)
}

// DisableSockets puts every address in memory, such as those that a stored cluster remembers.
func DisableSockets() { noSockets.Store(true) }

func inMemory(address string) bool {
	parsed, _ := netip.ParseAddrPort(address) // a name is in no prefix
	return noSockets.Load() || hosts.Contains(parsed.Addr())
}

// ephemeral returns a host's address with a port that has not been used lately.
func ephemeral(host netip.Addr) netip.AddrPort {
	const first = 1 << 15
	return netip.AddrPortFrom(host, uint16(first+lastPort.Add(1)%first))
}

// port is an open port for streams and packets.
type port struct {
	*bufconn.Listener
	address netip.AddrPort
	packets chan *memberlist.Packet
}

func listen(address string) (*port, error) {
	parsed, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	if parsed.Port() == 0 {
		parsed = ephemeral(parsed.Addr())
	}
	p := &port{bufconn.Listen(64 << 10), parsed, make(chan *memberlist.Packet, 256)}
	if _, taken := ports.LoadOrStore(parsed.String(), p); taken {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: p.Addr(), Err: syscall.EADDRINUSE}
	}
	return p, nil
}

func (p *port) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.address) }

func (p *port) Accept() (net.Conn, error) {
	conn, err := p.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed
	}
	return acceptedConn{conn, ephemeral(p.address.Addr())}, nil
}

func (p *port) Close() error {
	ports.CompareAndDelete(p.address.String(), p)
	return p.Listener.Close()
}

// acceptedConn has a remote address of its own, because the gateway identifies connections by it.
type acceptedConn struct {
	net.Conn
	remote netip.AddrPort
}

func (c acceptedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func dial(ctx context.Context, address string) (net.Conn, error) {
	p, open := ports.Load(address)
	if !open {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	return p.(*port).DialContext(ctx)
}
