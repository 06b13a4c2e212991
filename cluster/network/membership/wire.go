package membership

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/granary-dev/granary/internal/fdlimit"
	"github.com/granary-dev/granary/internal/network"
)

// maxStreams bounds the connections that others have open here. Each lasts for pace.stream at most.
var maxStreams = fdlimit.Current().Gossip

// wire is memberlist's own transport with an end: it knows all connections and closes them when it is shut down, so that
// nobody waits on one, and takes only so many.
type wire struct {
	network.Gossip
	streams chan net.Conn
	relay   sync.WaitGroup
	ctx     context.Context // ends when the wire is shut down
	cancel  context.CancelFunc

	mu   sync.Mutex
	open map[*conn]bool // true: accepted
	took int            // of those, accepted
	shut bool
}

// conn tells the wire when it is closed.
type conn struct {
	net.Conn
	w *wire
}

func listen(o Options, lines *log.Logger) (*wire, error) {
	w := &wire{streams: make(chan net.Conn), open: map[*conn]bool{}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	ip, port, err := o.bind(w.ctx)
	if err != nil {
		w.cancel()
		return nil, fmt.Errorf("gossip at %s: %w", o.Bind, err)
	}
	// A free port of TCP may be taken for UDP.
	tries := 1
	if port == 0 {
		tries = 10
	}
	for range tries {
		w.Gossip, err = network.ListenGossip(
			&memberlist.NetTransportConfig{BindAddrs: []string{ip}, BindPort: port, Logger: lines})
		if err == nil {
			w.relay.Go(w.accept)
			return w, nil
		}
	}
	w.cancel()
	return nil, fmt.Errorf("gossip at %s: %w", o.Bind, err)
}

func (w *wire) port() int { return w.GetAutoBindPort() }

// accept passes on what comes in, until the wire is shut down.
func (w *wire) accept() {
	for {
		select {
		case <-w.ctx.Done():
			return
		case c := <-w.Gossip.StreamCh():
			k, err := w.keep(c, true)
			if err != nil {
				continue
			}
			select {
			case w.streams <- k:
			case <-w.ctx.Done():
				_ = k.Close()
				return
			}
		}
	}
}

// StreamCh has the connections of others.
func (w *wire) StreamCh() <-chan net.Conn { return w.streams }

// DialTimeout opens a connection to another.
func (w *wire) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return w.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout opens a connection to another.
func (w *wire) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	c, err := network.Dial(ctx, a.Addr)
	if err != nil {
		return nil, err
	}
	return w.keep(c, false)
}

// keep takes a connection into the books, or closes it.
func (w *wire) keep(c net.Conn, accepted bool) (net.Conn, error) {
	k := &conn{c, w}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shut || accepted && w.took >= maxStreams {
		_ = c.Close()
		return nil, errors.New("too many connections, or gossip is shutting down")
	}
	w.open[k] = accepted
	if accepted {
		w.took++
	}
	return k, nil
}

func (c *conn) Close() error {
	c.w.mu.Lock()
	accepted, open := c.w.open[c]
	delete(c.w.open, c)
	if open && accepted {
		c.w.took--
	}
	c.w.mu.Unlock()
	return c.Conn.Close()
}

// Shutdown gives the port back and closes all connections.
func (w *wire) Shutdown() error {
	err := w.Gossip.Shutdown() // while accept still takes what its listener wants to hand over
	w.cancel()
	w.relay.Wait()
	w.mu.Lock()
	w.shut = true
	var open []*conn
	for c := range w.open {
		open = append(open, c)
	}
	w.mu.Unlock()
	for _, c := range open {
		_ = c.Close()
	}
	return err
}
