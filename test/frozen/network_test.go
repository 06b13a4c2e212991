package frozen

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
	"google.golang.org/grpc/test/bufconn"

	"github.com/granary-dev/granary/internal/network"
)

// The nodes of the working tree use a network in memory. Time can thus be simulated, and the addresses that a frozen
// cluster remembers reach no socket.
func init() {
	network.Dial = dial
	network.Listen = func(_ context.Context, address string) (net.Listener, error) { return listen(address), nil }
	network.ListenGossip = listenGossip
}

var (
	ports    sync.Map // of *port, by address
	lastPort atomic.Int32
)

// newAddress returns an address that no other node has, and no frozen node had.
func newAddress() string { return fmt.Sprint("127.0.0.2:", lastPort.Add(1)) }

// port is an open port for streams and packets.
type port struct {
	*bufconn.Listener
	address netip.AddrPort
	packets chan *memberlist.Packet
}

func listen(address string) *port {
	p := &port{bufconn.Listen(256 << 10), netip.MustParseAddrPort(address), make(chan *memberlist.Packet, 256)}
	ports.Store(address, p)
	return p
}

func (p *port) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.address) }

func (p *port) Close() error {
	ports.CompareAndDelete(p.address.String(), p)
	return p.Listener.Close()
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	p, open := ports.Load(address)
	if !open {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	return p.(*port).DialContext(ctx)
}

// gossipPort implements [network.Gossip].
type gossipPort struct {
	memberlist.NodeAwareTransport // nil, for the methods that dial
	port                          *port
	streams                       chan net.Conn
}

func listenGossip(cfg *memberlist.NetTransportConfig) (network.Gossip, error) {
	g := &gossipPort{port: listen(fmt.Sprint(cfg.BindAddrs[0], ":", cfg.BindPort)), streams: make(chan net.Conn, 256)}
	go func() {
		for conn, err := g.port.Accept(); err == nil; conn, err = g.port.Accept() {
			g.streams <- conn
		}
	}()
	return g, nil
}

func (g *gossipPort) GetAutoBindPort() int                { return int(g.port.address.Port()) }
func (g *gossipPort) PacketCh() <-chan *memberlist.Packet { return g.port.packets }
func (g *gossipPort) StreamCh() <-chan net.Conn           { return g.streams }
func (g *gossipPort) Shutdown() error                     { return g.port.Close() }

func (g *gossipPort) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return g.port.address.Addr().AsSlice(), g.GetAutoBindPort(), nil
}

func (g *gossipPort) WriteToAddress(data []byte, to memberlist.Address) (time.Time, error) {
	if p, open := ports.Load(to.Addr); open {
		select {
		case p.(*port).packets <- &memberlist.Packet{Buf: slices.Clone(data), From: g.port.Addr(), Timestamp: time.Now()}:
		default: // lost, as with UDP
		}
	}
	return time.Now(), nil
}
