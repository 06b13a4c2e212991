package flow

import "time"

// poolInterval is short, because each call that waits makes an HTTP/1.1 client open another connection.
const poolInterval = 100 * time.Millisecond

// interval has a pool's counts since a time.
type interval struct {
	since                     time.Time
	startBacklog, peakBacklog int
	// released counts the places that became free, also by a stall.
	released, served, abandoned, refused int
}

// trend is the course of a pool's backlog during an interval.
type trend uint8

const (
	// draining follows a burst or a stall.
	draining trend = iota
	// steady is the backlog of callers that each wait for their answer.
	steady
	growing
	// surging means that most calls are answered without a stall, but calls arrive at least twice as fast.
	surging
)

func (i *interval) trend(backlog int) trend {
	noise := i.served / 8 // how much a backlog varies under a constant load
	switch growth := backlog - i.startBacklog; {
	case backlog < i.peakBacklog-noise:
		return draining
	case growth > max(i.served, MinCallers/4) && i.served > i.released/2:
		return surging
	case growth > noise:
		return growing
	}
	return steady
}
