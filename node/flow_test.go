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
	const between = 200 * time.Millisecond // the delays with and without calls
	yields := func(n *Node) bool {
		stats := n.meter.Flow.Stats()
		return stats.Target-stats.Commit < between // the commit time depends on the machine's load
	}
	c.await("no gateway yields", func(n *Node) bool { return !yields(n) })
	wait := c.callers(0, 8)
	c.await("every gateway yields", yields)
	wait()
}
