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
