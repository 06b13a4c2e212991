package view

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/internal/entry"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// window holds the rows of one run of the statement. All times in this file are Unix nanoseconds.
type window struct {
	start, end int64
	rows       scan.Buffer
	hops       uint64
	// touched is the journal time of the last row, or at which event time passed the window if that was later.
	touched int64
	// final has the turns that deleted their grain. Their messages stay.
	final map[entry.Position]bool
}

// size is what a window counts toward the limits on memory.
func (w *window) size() int {
	if w.rows.Len() == 0 {
		return 0
	}
	return w.rows.Size() + windowBytes
}

const (
	// maxStep is the largest change of event time that one row can cause, unless the windows are longer.
	maxStep = 24 * time.Hour
	// maxClosedAhead bounds a checkpoint.
	maxClosedAhead = 256
)

// windows assigns rows to tumbling windows and decides when each closes. Its only clock is journal time, so a backlog
// is treated like live input.
//
// Event time follows the rows, except that a leap ahead takes two rows in a row. So an outlier, such as a row without
// an event time in a backlog, neither closes the backlog's windows nor moves the watermark past them.
type windows struct {
	size, lateness, settle, idle int64

	open []*window // ordered by start
	// Rows before the watermark are late, as are those of the windows that start at a time in closedAhead.
	watermark   int64
	closedAhead []int64
	// newest is the event time that the source had reached at the journal time newestAt, and peak its highest value.
	newest, newestAt, peak int64
	// leap is the event time of a leap that the next row may confirm, or 0.
	leap int64
	// lastArrival is the journal time of the last row.
	lastArrival int64
	// untimed means that the last row's event time was its journal time, so silence cannot hide older rows.
	untimed bool
}

func newWindows(q *sqlv1.ContinuousQuery, from *viewv1.Checkpoint) *windows {
	watermark := from.Progress.Watermark.AsTime().UnixNano()
	return &windows{
		size: int64(q.Window.AsDuration()), lateness: int64(q.Lateness.AsDuration()),
		settle: int64(q.Settle.AsDuration()), idle: int64(q.Idle.AsDuration()),
		watermark: watermark, newest: watermark, closedAhead: slices.Clone(from.ClosedAhead),
	}
}

// assign returns the window of a row, or nil if the row is late. The event time must not be negative.
func (ws *windows) assign(eventTime, now int64) *window {
	ws.lastArrival, ws.untimed = max(ws.lastArrival, now), eventTime == now
	start := eventTime - eventTime%ws.size
	if eventTime < ws.watermark {
		return nil
	}
	ws.follow(min(eventTime, now), now) // a publisher's fast clock must not close the current window
	if slices.Contains(ws.closedAhead, start) {
		return nil
	}
	i, found := slices.BinarySearchFunc(ws.open, start, func(w *window, t int64) int { return cmp.Compare(w.start, t) })
	if !found {
		ws.open = slices.Insert(ws.open, i, &window{start: start, end: start + ws.size})
	}
	ws.open[i].touched = max(ws.open[i].touched, now)
	return ws.open[i]
}

// follow moves the source's event time toward a row's.
func (ws *windows) follow(eventTime, now int64) {
	ws.newestAt = cmp.Or(ws.newestAt, now)
	if ws.leap != 0 && ws.leaps(eventTime, now) {
		ws.advance(min(ws.leap, eventTime), now)
	}
	switch {
	case ws.leaps(eventTime, now):
		ws.leap = max(ws.leap, eventTime)
		return
	case ws.far(ws.newest-eventTime, now-eventTime): // the backlog goes on after several outliers
		ws.newest, ws.newestAt = eventTime, now
	}
	ws.leap = 0
	ws.advance(eventTime, now)
}

// leaps allows for the time that has passed, so that a live source may be sparse.
func (ws *windows) leaps(eventTime, now int64) bool {
	lag := ws.newestAt - ws.newest
	return ws.far(lag-(now-eventTime), lag)
}

// far reports whether a step in event time covers most of the way between a backlog and the present, or is too long.
func (ws *windows) far(step, lag int64) bool {
	return step > max(ws.lateness+2*ws.size, min(lag/2, int64(maxStep)))
}

// advance starts the settling time of the windows that an event time passes.
func (ws *windows) advance(eventTime, now int64) {
	if eventTime <= ws.newest {
		return
	}
	i := sort.Search(len(ws.open), func(i int) bool { return !ws.passed(ws.open[i]) })
	ws.newest, ws.newestAt, ws.peak = eventTime, now, max(ws.peak, eventTime)
	for ; i < len(ws.open) && ws.passed(ws.open[i]); i++ {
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
	silent := ws.untimed && ws.leap < w.end || now >= ws.lastArrival+ws.idle
	if settled && (ws.passed(w) || silent && now >= w.end+ws.lateness+ws.settle) || full && ws.peak >= w.end+ws.lateness {
		return w
	}
	return nil
}

// closeOldest makes all later rows of the oldest window late. The watermark stays before an outlier.
func (ws *windows) closeOldest() {
	w := ws.open[0]
	ws.open[0], ws.open = nil, ws.open[1:]
	outlier := ws.far(w.start-ws.newest, ws.lastArrival-ws.newest)
	if outlier && len(ws.closedAhead) < maxClosedAhead {
		ws.closedAhead = append(ws.closedAhead, w.start)
		return
	}
	ws.watermark = w.end
	ws.closedAhead = slices.DeleteFunc(ws.closedAhead, func(start int64) bool { return start < w.end })
}

func (w *window) startText() string { return time.Unix(0, w.start).UTC().Format(time.RFC3339Nano) }
