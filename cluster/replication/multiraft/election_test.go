package multiraft

import (
	"fmt"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"
)

// The first node leads and fails. The survivors are a bare majority, so each election needs every slow disk.
func TestSlowMajorityElects(t *testing.T) {
	for _, test := range []struct {
		name                string
		voters              int
		slow, lagging, down []int
	}{
		{name: "one of two", voters: 3, slow: []int{2}},
		{name: "the only one that can win", voters: 3, slow: []int{2}, lagging: []int{1}},
		{name: "one that cannot win", voters: 3, slow: []int{2}, lagging: []int{2}},
		{name: "both", voters: 3, slow: []int{1, 2}},
		{name: "one of three", voters: 5, slow: []int{2}, down: []int{1}},
	} {
		for _, write := range []time.Duration{time.Second, 2 * time.Second, 3900 * time.Millisecond} {
			for seed := range uint64(3) {
				t.Run(fmt.Sprint(test.name, ",", write, ",", seed), func(t *testing.T) {
					cryptotest.SetGlobalRandom(t, seed) // of Raft's timeouts
					c := newTestClusterOf(t, []uint64{1, 2, 3, 4, 5}[:test.voters]...)
					for i, n := range c.nodes {
						n.paused = slices.Contains(test.lagging, i)
					}
					c.pauseLeader()
					for i, n := range c.nodes {
						n.paused = i == 0 || slices.Contains(test.down, i)
						if slices.Contains(test.slow, i) {
							n.writeTicks = int(write / TickInterval)
						}
					}
					before := c.nodes[0].committed
					c.run(5*time.Second + 12*write)
					if n := c.successor(); n == nil || n.committed <= before {
						t.Error("no leader has committed an entry")
					}
				})
			}
		}
	}
}
