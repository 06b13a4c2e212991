package simnet

import (
	"net"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/granary-dev/granary/internal/network"
)

// gossipPort implements [network.Gossip].
type gossipPort struct {
	memberlist.NodeAwareTransport // nil, for the methods that dial
	port                          *port
	streams                       chan net.Conn
}

func listenGossip(address string) (network.Gossip, error) {
	p, err := listen(address)
	if err != nil {
		return nil, err
	}
	g := &gossipPort{port: p, streams: make(chan net.Conn, 256)}
	go func() {
		for conn, err := p.Accept(); err == nil; conn, err = p.Accept() {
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
