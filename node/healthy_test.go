package node

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/test/testkit/simtime"
)

// TestHealthyMeansOneMayBeLost: as soon as all nodes of a new cluster say that it is healthy, any one of them may be lost with
// its disk, and all shards go on.
func TestHealthyMeansOneMayBeLost(t *testing.T) {
	t.Parallel()
	for lost := range 3 {
		simtime.Run(t, fmt.Sprint("n", lost+1), func(t *testing.T) {
			c := newThree(t, 3, 8)
			c.start(0, 1, 2)
			c.await("it is healthy", func(n *Node) bool {
				h := n.admin.View().Health()
				return !h.Degraded && h.Up == 3
			})
			c.kill(lost)
			c.count((lost+1)%3, 0, 200)
			c.await("all shards are led", func(n *Node) bool {
				return n.admin.View().Health().Led == c.shards
			})
		})
	}
}
