package flow

import (
	"testing"
	"time"
)

// A cluster has workPerMilli units of CPU time in each millisecond, and so serves capacity writes.
const workPerMilli, writeWork, refusalWork, capacity = 40, 20, 1, workPerMilli / writeWork

// retryingClients repeat a write after a refusal or a timeout, for up to two seconds.
type retryingClients struct {
	*Controller
	timeout time.Duration
	now     time.Time
	queue   []*attempt
	due     map[time.Time][]*attempt
	work    int
}

type attempt struct {
	deadline time.Time
	ticket   *Ticket
}

func (c *retryingClients) send(deadline time.Time) {
	a, pause := &attempt{deadline, c.AdmitWrite(c.now)}, c.timeout
	if a.ticket == nil {
		c.work -= refusalWork
		pause = c.RetryDelay().Truncate(time.Millisecond)
	} else {
		c.queue = append(c.queue, a)
	}
	c.due[c.now.Add(pause)] = append(c.due[c.now.Add(pause)], a)
}

// run starts some writes in each millisecond. It returns the share of the capacity that reached a waiting caller.
func (c *retryingClients) run(d time.Duration, offered int) float64 {
	answered := 0
	for range d.Milliseconds() {
		c.now = c.now.Add(time.Millisecond)
		if c.now.Nanosecond() == 0 {
			c.Sample(c.now, 0, 0, 0)
		}
		for _, a := range c.due[c.now] {
			if a.ticket != nil {
				a.ticket.Abandon()
			}
			if c.now.Before(a.deadline) {
				c.send(a.deadline)
			}
		}
		delete(c.due, c.now)
		for range offered {
			c.send(c.now.Add(2 * time.Second))
		}
		c.work = min(c.work, writeWork) + workPerMilli
		for ; len(c.queue) > 0 && c.work >= writeWork; c.queue = c.queue[1:] {
			a := c.queue[0]
			c.work -= writeWork
			c.Done(c.now, a.ticket)
			if !a.ticket.abandoned.Load() {
				a.deadline = c.now
				answered++
			}
		}
	}
	return float64(answered) / float64(capacity*d.Milliseconds())
}

func TestRetryingClientsAtThreeTimesTheCapacity(t *testing.T) {
	// A short timeout multiplies the backlog that forms before the overload is detected.
	onsets := map[time.Duration]float64{150 * time.Millisecond: 0.45, 400 * time.Millisecond: 0.6, 2 * time.Second: 0.6}
	for timeout, minOnset := range onsets {
		c := &retryingClients{Controller: New(nil), timeout: timeout, now: time.Unix(1e9, 0),
			due: map[time.Time][]*attempt{}}
		c.run(2*time.Second, capacity/2)
		onset := c.run(10*time.Second, 3*capacity)
		lasting := c.run(10*time.Second, 3*capacity)
		c.run(2*time.Second, capacity/2) // the last retries
		c.Refused.Store(0)
		after := c.run(time.Second, capacity/2)
		if onset < minOnset || lasting < 0.7 || after < 0.5 || c.Refused.Load() > 0 {
			t.Errorf("timeout %v: %.2f of the capacity at first and then %.2f; %.2f at half load, with %d refusals",
				timeout, onset, lasting, after, c.Refused.Load())
		}
	}
}
