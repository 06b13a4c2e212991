package transport

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
)

type refusalCounter struct {
	Receiver
	refusals *atomic.Int64
}

func (r refusalCounter) Refused(uint64) { r.refusals.Add(1) }

func TestOnlyAnEndedProcessIsReportedAsRefusing(t *testing.T) {
	w := newWorld(t)
	var refusals atomic.Int64
	var ended atomic.Bool
	a := w.start(hello(1, 1), func(o *Options) {
		o.Receiver = refusalCounter{o.Receiver, &refusals}
		dial := o.Dial
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if ended.Load() { // another test may get the closed port
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return dial(ctx, addr)
		}
	})
	b := w.start(hello(2, 1))
	linkUp(a, b)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.1") == 1 })

	a.Disconnect(2)
	a.rec.wait("down and up", func() bool { return a.rec.count("down 2") > 0 && a.rec.count("up 2.1") > 1 })
	b.rec.wait("down", func() bool { return b.rec.count("down 1") > 0 })
	if refusals.Load() != 0 {
		t.Fatal("a closed link to a live node was reported as a refusal")
	}

	ended.Store(true)
	_ = b.Close()
	testkit.Eventually(t, "a refusal", func() bool { return refusals.Load() > 0 })
}
