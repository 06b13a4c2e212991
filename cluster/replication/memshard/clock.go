package memshard

import (
	"context"
	"slices"
	"time"
)

// Clock is a [shardcall.Clock] that stands for a node's monotonic clock. A wait moves it at once, but leaves the
// journal time alone.
type Clock struct {
	elapsed time.Duration
	// tasks are those of the lookups.
	tasks []task
	run   func()
}

type task struct {
	due time.Duration
	run func()
}

// Now implements [shardcall.Clock].
func (c *Clock) Now() time.Time { return time.Unix(0, 0).Add(c.elapsed) }

// Wait implements [shardcall.Clock].
func (c *Clock) Wait(_ context.Context, done <-chan struct{}, timeout time.Duration) bool {
	if received(done) {
		return true
	}
	c.Sleep(timeout)
	return received(done)
}

// Sleep ages the cached copies of grains.
func (c *Clock) Sleep(d time.Duration) {
	c.elapsed += d
	if c.runDue() {
		c.run()
	}
}

func received(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func (c *Clock) sinceStart() time.Duration { return c.elapsed }

func (c *Clock) after(d time.Duration, run func()) {
	c.tasks = append(c.tasks, task{c.elapsed + d, run})
}

// runDue reports whether any task was due.
func (c *Clock) runDue() (ran bool) {
	for {
		i := slices.IndexFunc(c.tasks, func(t task) bool { return t.due <= c.elapsed })
		if i < 0 {
			return ran
		}
		next := c.tasks[i]
		c.tasks = slices.Delete(c.tasks, i, i+1)
		next.run()
		ran = true
	}
}
