package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestLeavingNodesServeWhileNotReady(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 4, 2)
		c.change = func(_ int, o *ProcessOptions) { o.ShutdownDelay = time.Hour }
		c.start(0, 1, 2, 3)
		c.level(4)
		c.await("every node is ready", func(n *Node) bool { return n.Ready() == nil })

		_, err := c.cluster(0).DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: "n4"})
		c.must(err)
		<-c.procs[3].node.Drained()
		says(t, fmt.Sprint(c.procs[3].ready()), "being drained")

		ctx, cancel := context.WithCancel(t.Context())
		stopping, stopped := c.procs[2], make(chan error)
		go func() { stopped <- stopping.Shutdown(ctx) }()
		defer func() {
			cancel()
			<-stopped
			c.procs[2] = nil
		}()
		testkit.Eventually(t, "the stopping node is not ready", func() bool { return stopping.ready() != nil })

		time.Sleep(3 * minDrainDelay) // neither port may close
		c.count(2, 0, 50)
		c.count(3, 50, 50)
		if got := c.total(0); got != 100 {
			t.Errorf("the cluster has %d events, want 100", got)
		}
	})
}
