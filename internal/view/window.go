package view

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/granary-dev/granary/internal/scan"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// window holds the rows of one run of the statement. All times in this file are Unix nanoseconds.
type window struct {
	start, end int64
	rows       scan.Buffer
	hops       uint64
	// touched is the journal time of the last row, or at which event time passed the window if that was later.
	touched int64
}

// windows assigns rows to tumbling windows and decides when each closes. Its only clock is journal time, so a backlog
// is treated like live input.
type windows struct {
	size, lateness, settle, idle int64

	open []*window // ordered by start
	// watermark is the end of the last closed window.
	watermark int64
	// newest is the highest event time, and lastArrival the journal time of the last row.
	newest, lastArrival int64
	// untimed means that the last row's event time was its journal time, so silence cannot hide older rows.
	untimed bool
}

func newWindows(q *sqlv1.ContinuousQuery, watermark int64) *windows {
	return &windows{
		size: int64(q.Window.AsDuration()), lateness: int64(q.Lateness.AsDuration()),
		settle: int64(q.Settle.AsDuration()), idle: int64(q.Idle.AsDuration()), watermark: watermark,
	}
}

// assign returns the window of a row, or nil if the row is late. The event time must not be negative.
func (ws *windows) assign(eventTime, now int64) *window {
	ws.lastArrival, ws.untimed = max(ws.lastArrival, now), eventTime == now
	if eventTime < ws.watermark {
		return nil
	}
	ws.advance(min(eventTime, now), now) // a publisher's fast clock must not close the current window
	start := eventTime - eventTime%ws.size
	i, found := slices.BinarySearchFunc(ws.open, start, func(w *window, t int64) int { return cmp.Compare(w.start, t) })
	if !found {
		ws.open = slices.Insert(ws.open, i, &window{start: start, end: start + ws.size})
	}
	ws.open[i].touched = max(ws.open[i].touched, now)
	return ws.open[i]
}

// advance starts the settling time of the windows that an event time passes.
func (ws *windows) advance(eventTime, now int64) {
	if eventTime <= ws.newest {
		return
	}
	i := sort.Search(len(ws.open), func(i int) bool { return !ws.passed(ws.open[i]) })
	for ws.newest = eventTime; i < len(ws.open) && ws.passed(ws.open[i]); i++ {
		ws.open[i].touched = max(ws.open[i].touched, now)
	}
}

func (ws *windows) passed(w *window) bool { return ws.newest >= w.end+ws.lateness }

// due returns the oldest window if it can close. When memory is full, it does not wait for a window to settle.
func (ws *windows) due(now int64, full bool) *window {
	if len(ws.open) == 0 {
		return nil
	}
	w := ws.open[0]
	settled := now >= w.touched+ws.settle
	silent := ws.untimed || now >= ws.lastArrival+ws.idle
	if ws.passed(w) && (settled || full) || settled && silent && now >= w.end+ws.lateness+ws.settle {
		return w
	}
	return nil
}

// closeOldest makes all later rows of the oldest window late.
func (ws *windows) closeOldest() {
	ws.watermark, ws.open[0] = ws.open[0].end, nil
	ws.open = ws.open[1:]
}

func (w *window) startText() string { return time.Unix(0, w.start).UTC().Format(time.RFC3339Nano) }
