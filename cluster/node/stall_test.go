package node

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/cluster/leadership"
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

// The node only records its delays, so that they can exceed those of any busy machine. Package chaos causes real ones.
func TestSlowNodeLeadsNothingUntilItRecovers(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 4)
	c.start(0, 1, 2)
	c.level(3)
	slow := c.procs[0].node
	c.await("the slow node is named, leads nothing, and alone is not ready", func(n *Node) bool {
		slow.engine.Slowness.Note(leadership.Write, time.Minute)
		named := strings.Contains(n.admin.View().Health().Sentence, "(n1) is unfit to lead: it is slow")
		return named && slow.led() == 0 && (n.Ready() != nil) == (n == slow)
	})
	says(t, fmt.Sprint(slow.Ready()), "its disk writes take 1m0s")
	c.count(1, 0, 20)

	c.level(3)
	c.await("every node is ready", func(n *Node) bool { return n.Ready() == nil })
	if got := c.total(0); got != 20 {
		t.Errorf("%d of 20 acknowledged events", got)
	}
}
