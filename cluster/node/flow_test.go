package node

import (
	"testing"
	"time"
)

func TestCallsShortenTheQueuesOfAllGateways(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 4)
	c.start(0, 1, 2)
	c.settled(3)
	const between = 200 * time.Millisecond // the targets with and without calls
	c.await("no gateway yields", func(n *Node) bool { return n.meter.Flow.Stats().Target > between })
	wait := c.callers(0, 2)
	c.await("every gateway yields", func(n *Node) bool { return n.meter.Flow.Stats().Target < between })
	wait()
}
