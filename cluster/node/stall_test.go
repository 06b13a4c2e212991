package node

import (
	"sync/atomic"
	"testing"
	"time"
)

// The tests of package multiraft check the time limits.
func TestStalledDiskLeadsNothing(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 4)
	var hung [3]atomic.Bool
	c.change = func(i int, o *ProcessOptions) { o.FS = hangingDisk(&hung[i]) }
	c.start(0, 1, 2)
	c.level(3)
	other, stalled := c.follower(1)
	hung[stalled].Store(true)
	defer hung[stalled].Store(false)
	start := time.Now()
	c.count(other, 0, 200)
	t.Log("every shard committed after", time.Since(start))
	n := c.procs[stalled].node
	c.await("the stalled node leads nothing", func(*Node) bool { return n.led() == 0 && n.degraded() != "" })
	says(t, n.degraded(), "disk has stalled")

	hung[stalled].Store(false)
	c.level(3)
	c.count(stalled, 200, 200)
	if got := c.total(stalled); got != 400 {
		t.Errorf("%d of 400 acknowledged events", got)
	}
}
