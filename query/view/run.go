package view

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

const (
	// A step ends after about this much input, and stops closing windows after this much output.
	stepRows    = 2000
	stepBytes   = 1 << 20
	stepWindows = 256

	// maxOpenBytes limits the open windows of a query, and maxNodeBytes those of all queries on a node.
	maxOpenBytes = 128 << 20
	maxNodeBytes = 512 << 20
	windowBytes  = 768 // the overhead of a window

	// maxAhead is twice what gateways accept, which leaves room for clock skew.
	maxAhead = 10 * time.Minute
	// maxHops is the limit on a chain of sends. A row made from a record at the limit would be dead-lettered.
	maxHops = 64

	minPause, maxPause = 20 * time.Millisecond, 500 * time.Millisecond
	// retryFor outlasts a leader election, so that a query keeps its open windows.
	retryFor = time.Minute
)

// sink receives the results of a runner.
type sink interface {
	// row takes a row that was computed from a window, and returns its size.
	row(w *window, row *sqlv1.Row) (int, error)
	// discard drops the last rows, which have not been flushed.
	discard(rows, size int)
	// skip takes a row of the source that no result includes.
	skip(row skippedRow)
	// trial returns a sink that refuses the same rows, and whose rows go nowhere.
	trial() sink
	// flush ends a step. The rows so far belong to complete windows, and the checkpoint is after them.
	flush(ctx context.Context, c *viewv1.Checkpoint, caughtUp bool) error
}

// runner evaluates a continuous query.
type runner struct {
	*query
	sink     sink
	journal  *broker.Merge
	progress *sqlv1.Progress
	skip     viewv1.Skip
	// unrestored counts the rows of open windows that have not been read again after a restart.
	unrestored uint64

	windows *windows // nil if the query has none
	batch   window   // holds the rows in that case
	marks   []mark
	deleted deletions

	bytes, charged int // in open windows: now, and as the service knows
	extracted      []scan.Row
	lastMessage    int64 // journal time
	// partial means that the sink has some rows of a window, so the step cannot be retried.
	partial bool
}

// mark is a position before all rows of the windows that end after the previous mark's end.
type mark struct {
	end     int64
	cursors []*brokerv1.Point
}

// run continues from a checkpoint until an error occurs. It restores the open windows by reading their rows again.
// Of the definition it uses only the starting point.
func (q *query) run(ctx context.Context, d *viewv1.Definition, from *viewv1.Checkpoint, to sink) error {
	for {
		r := q.newRunner(d, from, to)
		err := r.loop(ctx)
		if !errors.Is(err, errMissedDeletion) {
			return err
		}
		from = r.checkpoint()
		from.Progress.Pending += r.unrestored
	}
}

func (q *query) newRunner(d *viewv1.Definition, from *viewv1.Checkpoint, to sink) *runner {
	r := &runner{query: q, sink: to, progress: proto.CloneOf(from.Progress), skip: from.Skip,
		journal: q.Broker.Merge(q.source, d.Start.NotBefore, from.Oldest, from.Cursors)}
	r.journal.Superseded = d.Superseded
	r.journal.Gaps, r.unrestored, r.progress.Pending = r.progress.Gaps, r.progress.Pending, 0
	if q.settings.Window != nil {
		r.windows = newWindows(q.settings, from)
	}
	return r
}

// loop takes steps until one fails and cannot be retried.
func (r *runner) loop(ctx context.Context) error {
	defer func() { r.buffered.Add(int64(-r.charged)) }()
	for pause, succeeded := minPause, time.Now(); ctx.Err() == nil; {
		messages := r.progress.Messages
		caughtUp, err := r.step(ctx)
		if err != nil {
			if answer.Of(err).RetryAfter == 0 || r.partial || time.Since(succeeded) > retryFor {
				return err
			}
			retry.Sleep(ctx, maxPause)
			continue
		}
		if !r.journal.Repeating() {
			if r.unrestored > 0 {
				r.progress.Missed, r.journal.Gaps, r.unrestored = r.progress.Missed+r.unrestored, r.journal.Gaps+1, 0
			}
			if caughtUp && r.skip == viewv1.Skip_SKIP_BACKLOG {
				r.skip = viewv1.Skip_SKIP_UNSPECIFIED
			}
			if err := r.sink.flush(ctx, r.checkpoint(), caughtUp); err != nil {
				return err
			}
		}
		if pause, succeeded = retry.Next(pause, minPause, maxPause), time.Now(); r.progress.Messages != messages {
			pause = minPause
		}
		if caughtUp {
			retry.Sleep(ctx, pause)
		}
	}
	return answer.Routing(context.Cause(ctx))
}

// step reads new rows unless a window is due, and then evaluates the windows that are.
func (r *runner) step(ctx context.Context) (caughtUp bool, err error) {
	if r.due() == nil {
		if r.full() && !r.journal.Repeating() {
			return false, r.errFull()
		}
		if caughtUp, err = r.read(ctx); err != nil {
			return false, err
		}
	}
	if err := r.checkDeletions(ctx); err != nil {
		return false, err
	}
	for closed, output := 0, 0; ; closed++ {
		w := r.due()
		if w == nil || closed == stepWindows || output >= stepBytes {
			return caughtUp && w == nil, nil
		}
		size, err := r.emit(ctx, w)
		if err != nil {
			return false, r.inWindow(w, err)
		}
		output += size
		r.close(w)
	}
}

// emit passes the result of a window to the sink, and returns its size.
func (r *runner) emit(ctx context.Context, w *window) (size int, err error) {
	if err := r.dropDeleted(w); err != nil || w.rows.Len() == 0 {
		return 0, err
	}
	rows := 0
	yield := func(row *sqlv1.Row) error {
		n, err := r.sink.row(w, row)
		if r.partial = true; err == nil {
			rows, size = rows+1, size+n
		}
		return err
	}
	if err = r.evaluate(ctx, w, yield, &w.rows); mayBeBadRow(err) {
		s := &sieve{runner: r, window: w}
		if err = s.separate(ctx, err); err == nil {
			r.sink.discard(rows, size)
			if rows, size = 0, 0; len(s.kept) > 0 {
				err = r.evaluate(ctx, w, yield, s.kept...)
			}
			if err == nil {
				s.report()
			}
		}
	}
	if err == nil {
		r.partial, r.progress.Rows = false, r.progress.Rows+uint64(rows)
	}
	return size, err
}

func (r *runner) read(ctx context.Context) (caughtUp bool, err error) {
	if err := r.Broker.CheckTopic(ctx, r.topic); err != nil {
		return false, err
	}
	m, rows, limit := mark{cursors: r.journal.Cursors()}, 0, r.bytes+stepBytes
	caughtUp, err = r.journal.Read(ctx, func(h *entry.Header, record *entry.Record, repeated bool) (_ bool, err error) {
		if record.Type == entry.Tombstone {
			return true, r.noteTombstone(h.Index, record)
		} else if record.Type == entry.Redaction && !repeated {
			r.noteRedaction(record)
		}
		r.extracted, err = scan.Extract(&r.request, h.Lineage, h.Index, record, r.extracted[:0])
		for i := range r.extracted {
			w, reason := r.admit(&r.extracted[i], record.Hops, repeated)
			if w != nil {
				r.bytes += w.rows.Add(&r.extracted[i])
				r.deleted.noteRow(w, &r.extracted[i])
				w.hops, m.end = max(w.hops, record.Hops), max(m.end, w.end)
				if r.progress.Pending++; repeated && r.unrestored > 0 {
					r.unrestored--
				}
			} else if reason != "" && !repeated {
				r.sink.skip(r.skipped(&r.extracted[i], reason))
				limit -= len(r.extracted[i].Data)
			}
		}
		rows += len(r.extracted)
		return rows < stepRows && r.bytes < limit, err
	})
	if n := len(r.marks); n == 0 && m.end > 0 || n > 0 && m.end > r.marks[n-1].end {
		r.marks = append(r.marks, m)
	}
	return caughtUp, err
}

// admit counts a row, and returns its window or the reason to skip it. It returns neither for a row of another table.
func (r *runner) admit(row *scan.Row, hops uint64, repeated bool) (_ *window, reason string) {
	if !r.table.Admits(row) {
		return nil, ""
	}
	p, now, at := r.progress, row.Time*1000, r.table.EventTime(row)
	if repeated { // it has been counted
		p = &sqlv1.Progress{}
	}
	p.Messages++
	r.lastMessage = max(r.lastMessage, row.Time)
	switch {
	case hops >= maxHops:
		p.Looped++
		return nil, "feedback loop: the row comes from a chain of 64 sends"
	case r.windows == nil:
		return &r.batch, ""
	case at < 0 || at > now+int64(maxAhead):
		p.OutOfRange++
		return nil, "out of range: the event time is before 1970 or in the future"
	}
	w := r.windows.assign(at, now)
	if w == nil {
		p.Late++
		return nil, "late: the row's window had closed"
	}
	if w.rows.Len() == 0 {
		r.bytes += windowBytes
	}
	return w, ""
}

// due returns the next window to evaluate, or nil.
func (r *runner) due() *window {
	switch {
	case r.journal.Repeating(): // windows may still lack rows
	case r.windows != nil:
		return r.windows.due(r.journal.Time*1000, r.full())
	case r.batch.rows.Len() > 0:
		return &r.batch
	}
	return nil
}

func (r *runner) close(w *window) {
	r.progress.Pending -= uint64(w.rows.Len())
	if r.windows == nil {
		r.batch, r.bytes = window{}, 0
		return
	}
	r.bytes -= w.size()
	r.windows.closeOldest()
	if r.windows.watermark > 0 {
		r.progress.Watermark = timestamppb.New(time.Unix(0, r.windows.watermark))
	}
	for len(r.marks) > 0 && r.marks[0].end <= w.end {
		r.marks = r.marks[1:]
	}
}

// full spares small queries when the node is over its limit.
func (r *runner) full() bool {
	node := r.buffered.Add(int64(r.bytes - r.charged))
	r.charged = r.bytes
	return r.bytes > maxOpenBytes || node > maxNodeBytes && r.bytes > stepBytes
}

func (r *runner) errFull() error {
	return &answer.Refusal{Code: codes.ResourceExhausted, Reason: WindowTooLarge, Message: fmt.Sprintf(
		"open windows hold %d MiB (limits: %d MiB per query, %d MiB per node); shorten the window or the lateness",
		r.bytes>>20, maxOpenBytes>>20, maxNodeBytes>>20)}
}

func (r *runner) inWindow(w *window, err error) error {
	if r.windows == nil {
		return err
	}
	refusal := *answer.Of(err)
	refusal.Message = "window " + w.startText() + ": " + refusal.Message
	return &refusal
}

func (r *runner) checkpoint() *viewv1.Checkpoint {
	c := &viewv1.Checkpoint{Cursors: r.journal.Cursors(), Progress: proto.CloneOf(r.progress), Skip: r.skip}
	if r.windows != nil {
		c.ClosedAhead = slices.Clone(r.windows.closedAhead)
	}
	if c.Oldest = c.Cursors; len(r.marks) > 0 {
		c.Oldest = r.marks[0].cursors
	}
	if c.Progress.Gaps = r.journal.Gaps; r.lastMessage > c.Progress.LastMessageTime.AsTime().UnixMicro() {
		c.Progress.LastMessageTime = timestamppb.New(time.UnixMicro(r.lastMessage))
	}
	return c
}
