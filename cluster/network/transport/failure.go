package transport

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// RefusalReceiver is an optional part of a [Receiver].
type RefusalReceiver interface {
	// Refused reports that a node has refused a connection and has none open. Unlike a lost link, which a busy node
	// also causes, that shows that its process has ended. It is repeated for each attempt to connect.
	Refused(node uint64)
}

// connect dials the peer and notes a refusal.
func (p *peer) connect(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := p.t.o.Dial(ctx, addr)
	if tcp, ok := conn.(*net.TCPConn); ok && err == nil {
		p.socket.Store(tcp)
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		p.mu.Lock()
		p.refused = true
		p.news = true
		p.mu.Unlock()
		p.t.wakeTeller()
	}
	return conn, err
}

// Disconnect closes the links of a node that has stopped responding. The receiver gets Down, and the node is dialed
// again.
func (t *Transport) Disconnect(node uint64) {
	p := t.peer(node)
	if p == nil {
		return
	}
	p.mu.Lock()
	links := []*link{p.out, p.in}
	p.mu.Unlock()
	for _, l := range links {
		if l != nil {
			l.cut(errors.New("the node did not respond, and other nodes took over its shards"))
		}
	}
}

// Retransmits returns how many packets the kernel has sent again on the connection to a node, less those that the
// node had received already, which a starved CPU causes. It is 0 where the operating system does not tell.
func (t *Transport) Retransmits(node uint64) (n uint64) {
	p := t.peer(node)
	if p == nil || p.socket.Load() == nil {
		return 0
	}
	raw, err := p.socket.Load().SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { n = retransmitsOf(fd) }) // a closed connection has none
	}
	return n
}
