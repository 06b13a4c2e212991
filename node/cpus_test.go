package node

import (
	"testing"

	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestLoadIsMeasuredAgainstCPUs(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 1)
		c.change = func(_ int, o *ProcessOptions) { o.CPUs = 0.001 }
		c.start(0, 1, 2)
		if got := c.procs[0].node.meter.Limits.CPUs; got != 0.001 {
			t.Errorf("the load is measured against %v CPUs, want 0.001", got)
		}
	})
}
