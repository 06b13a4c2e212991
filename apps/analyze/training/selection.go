package training

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/spec"
)

// manyRows is how many rows of a range may wait for its labels. Only the arrivals of all rows bound those tightly, but
// a larger range gains more from streaming.
const manyRows = 1 << 19

// errStop ends a read early.
var errStop = errors.New("training: stop reading")

// RowsOf yields the rows of [Query.Rows], but reads only their range, their labels, and the history of the features
// that their decisions lack. See also [Cases] and [Corrections].
func (q Query) RowsOf(ctx context.Context, source Source) iter.Seq2[*Row, error] {
	q.corrections, _ = source.(Corrections)
	return q.rowsOf(ctx, source, manyRows)
}

func (q Query) rowsOf(ctx context.Context, source Source, maxWaiting int) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		s := &selection{computation: newComputation(ctx, q), source: source, yield: yield, maxWaiting: maxWaiting,
			gap: gap{from: math.MaxInt64}}
		defer s.close()
		neverJournaled := q.Event.Decider == nil && q.Event.ShownBy == "" && s.entities != nil
		if neverJournaled && q.From <= 0 && q.To == 0 { // one read is enough
			ranges, _ := s.featureRanges(0, 0, allTime)
			ranges = append(ranges, s.rangeOf(q.Event, 0, 0))
			ranges = append(ranges, s.claimRanges(0, 0)...)
			q.Rows(ctx, s.readSupplied(ctx, source, append(ranges, s.labelRanges(0, 0)...)))(yield)
			return
		}
		s.marked = nil // the second read joins the labels that features count
		s.scratch.Reset(q.Event, nil)
		err := s.run(ctx)
		if err != nil && !errors.Is(err, errStop) {
			yield(nil, err)
		}
	}
}

// selection reads the rows of a query with their labels. It leaves what their decisions lack to a second read.
type selection struct {
	*computation
	source Source
	yield  func(*Row, error) bool

	// The labels are read after maxWaiting rows, or after the last one.
	rows, maxWaiting int
	hasLabels        bool
	// last is the latest time of a row.
	last    int64
	gap     gap
	scratch eval.Row
	// rereads write to byTime too, so they are closed with it.
	rereads []*computation
}

// gap covers the features that decisions have not journaled.
type gap struct {
	columns []int
	// from and to bound the times of their rows, and none of those sees an event from the time horizon on.
	from, to, horizon int64
}

func (s *selection) close() {
	s.computation.close()
	for _, c := range s.rereads {
		c.close()
	}
}

func (s *selection) run(ctx context.Context) error {
	for _, phase := range []func(context.Context) error{s.readRows, s.readMaturity, s.join, s.fillGap} {
		err := phase(ctx)
		if err != nil {
			return err
		}
	}
	s.noteExpiry()
	return s.assemble(ctx, s.yield)
}

func (s *selection) readRows(ctx context.Context) error {
	repeated, err := s.repeatedRanges(ctx, s.source)
	if err == nil && (s.From <= 0 || repeated != nil || s.labelRanges(0, 0) == nil) {
		err = s.readLabelsEarly(ctx, 0)
	}
	if err != nil {
		return err
	}
	ranges := append(repeated, s.rangeOf(s.Event, s.From, s.To))
	if s.Workers != nil {
		err = s.readParts(ctx, ranges)
	} else {
		err = s.take(ctx, s.source.Read(ctx, ranges...), s.sort)
	}
	if err == nil && repeated == nil && s.rows > 0 {
		err = s.joinNewRepeats(ctx)
	}
	if err != nil || s.hasLabels || s.rows == 0 {
		return err
	}
	s.onlyJoined = true
	_, err = s.readLabels(ctx, s.source, s.From, s.firstJoined)
	return err
}

// joinNewRepeats adds the other events of the rows' ids, if the first repeat was stored while the rows were read.
func (s *selection) joinNewRepeats(ctx context.Context) error {
	repeated, err := s.repeatedRanges(ctx, s.source)
	if err != nil || repeated == nil {
		return err
	}
	return s.read(ctx, s.source.Read(ctx, repeated...), func(e *parsed) error {
		if s.isRow(e.declared, e.order) || !s.joined.MayHave(e.id) {
			return nil
		}
		return s.addToJoin(e)
	})
}

// readLabelsEarly lets the remaining rows be streamed, as far as they are unlabelled and known to be mature.
func (s *selection) readLabelsEarly(ctx context.Context, from int64) error {
	latest, err := s.readLabels(ctx, s.source, from, from-maxLead)
	s.hasLabels = true
	s.noteExpiry()
	if err != nil || !s.Unordered || s.matureAt(0) == 0 || latest-labelLead <= s.now {
		return err
	}
	return s.probe(ctx, latest-labelLead, 0) // a label without a time does not count, but hints where the events end
}

// readLabels takes the bounds of [computation.labelRanges], and returns the latest time of a label.
func (c *computation) readLabels(ctx context.Context, s Source, from, arrivedFrom int64) (latest int64, err error) {
	if from > 0 {
		early, err := c.mayHaveEarlyLabels(ctx, s, arrivedFrom)
		if err != nil {
			return 0, err
		}
		if early {
			from = 0
		}
	}
	arrivedFrom -= labelDelay
	ranges := c.labelRanges(from, arrivedFrom)
	if ranges == nil {
		return 0, nil
	}
	err = c.read(ctx, s.Read(ctx, ranges...), func(e *parsed) error {
		if e.declared.Gives == nil || e.time < from-labelLead && e.arrived < arrivedFrom {
			return nil
		}
		latest = max(latest, e.time)
		return c.addGiven(e)
	})
	if err != nil {
		return 0, err
	}
	return latest, c.readClaims(ctx, s, from, arrivedFrom)
}

// take yields each row at once if nothing that is read later can change it. It passes the other events that matter to
// sort.
func (s *selection) take(ctx context.Context, events iter.Seq2[Event, error],
	sort func(context.Context, *parsed) error,
) error {
	return s.read(ctx, events, func(e *parsed) error {
		s.noteTime(e)
		if !s.isRow(e.declared, e.order) {
			if s.labelled.MayHave(e.id) {
				return sort(ctx, e)
			}
			return nil
		}
		s.dropOutdated(e)
		s.noteKeys(e)
		s.rows++
		s.last = max(s.last, e.time)
		row := s.finalRow(e)
		switch {
		case row == nil:
			return sort(ctx, e)
		case !s.yield(row, nil):
			return errStop
		}
		return nil
	})
}

func (s *selection) mayHaveLabel(e *parsed) bool { return !s.hasLabels || s.labelled.MayHave(e.id) }

// sort adds an event to the sorts, and reads the labels once enough rows wait for them.
func (s *selection) sort(ctx context.Context, e *parsed) (err error) {
	if s.mayHaveLabel(e) {
		err = s.addToJoin(e)
	}
	if err != nil || !s.isRow(e.declared, e.order) {
		return err
	}
	s.journal.Restore(s.scratch, s.Event, e.recorded())
	err = s.addRow(e, s.noteGap(e.order))
	if err != nil || s.hasLabels || s.rows < s.maxWaiting {
		return err
	}
	return s.readLabelsEarly(ctx, s.From)
}

func (s *selection) noteKeys(row *parsed) {
	if s.Times == nil {
		return
	}
	if s.keys == nil {
		s.keys = map[string]bool{}
	}
	for _, t := range s.Event.Targets {
		s.keys[t.GrainKey(row.fields)] = true
	}
}

// finalRow returns nil if the row needs the sorts.
func (s *selection) finalRow(e *parsed) *Row {
	awaitsAge := s.now < s.matureAt(e.time) && (s.WithAges || !s.holdsAllLabels(e))
	if !s.Unordered || s.mayHaveLabel(e) || awaitsAge {
		return nil
	}
	row := s.rowOf(e)
	s.journal.Restore(row.Row, s.Event, e.recorded())
	lacks := s.noteGap(e.order)
	if lacks {
		return nil
	}
	s.journal.Derive(row.Row, s.Columns, s.Lists)
	s.setRowLabels(row)
	return row
}

// noteGap follows [eval.Journal.Restore], and reports whether the row lacks a feature, a life or a period.
func (s *selection) noteGap(o order) (lacks bool) {
	g := &s.gap
	for _, t := range s.Event.Targets {
		for i, f := range t.Features {
			column := t.FirstColumn + i
			needsReplay := s.ByArrival && (t.TtlMicros != 0 || f.Since != "") && spec.OfDecisions(f)
			if !s.needed[column] || s.journal.Has(column) && !needsReplay {
				continue
			}
			lacks = true
			if !slices.Contains(g.columns, column) {
				g.columns = append(g.columns, column)
			}
		}
	}
	if !lacks {
		return false
	}
	g.from, g.to = min(g.from, o.time), max(g.to, o.time+1)
	g.horizon = max(g.horizon, g.to)
	if o.live {
		g.horizon = max(g.horizon, max(o.time, o.arrived)+maxLead)
	}
	return true
}

// readMaturity looks for one event that makes all rows mature, or else for the latest event.
func (s *selection) readMaturity(ctx context.Context) error {
	enough := s.matureAt(s.last)
	if s.To == 0 && !s.Partial || s.rows == 0 || s.now >= enough {
		return nil
	}
	err := s.probe(ctx, enough, enough)
	if err != nil || s.now >= enough {
		return err
	}
	return s.probe(ctx, max(s.now, s.To), enough)
}

// probe reads the rows' type of event from a time on, until it finds one that is late enough.
func (s *selection) probe(ctx context.Context, from, enough int64) error {
	r := s.rangeOf(s.Event, from, 0)
	r.Needs = &Needs{Paths: r.Needs.Paths, WholeJSON: r.Needs.WholeJSON} // no event has to wait for supplied values
	err := s.read(ctx, s.source.Read(ctx, r), func(e *parsed) error {
		s.noteTime(e)
		if s.now >= max(from, enough) {
			return errStop
		}
		return nil
	})
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}

func (s *selection) fillGap(ctx context.Context) error {
	if s.gap.columns == nil {
		return nil
	}
	d := ownWindow
	if s.From <= 0 { // a second attempt would cost more than the first can save
		d = allTime
	}
	for {
		needed, err := s.reread(ctx, d)
		if err != nil || needed <= d {
			return err
		}
		d = needed
	}
}

// reread adds the features of the gap to byTime, where they override those of an earlier call.
func (s *selection) reread(ctx context.Context, d depth) (needed depth, err error) {
	q := s.Query
	q.Columns, q.From, q.To, q.WithLabels = s.gap.columns, s.gap.from, s.gap.to, false
	c := newComputation(ctx, q)
	c.byTime, c.firstPart = s.byTime, int64(len(s.parts))
	s.parts, s.rereads = slices.Concat(s.parts, c.entities), append(s.rereads, c)
	ranges, earliest := c.featureRanges(s.gap.from, s.gap.horizon, d)
	bounded := slices.ContainsFunc(ranges, func(r Range) bool { return r.From > 0 })
	repeated, err := c.repeatedRanges(ctx, s.source)
	if err != nil {
		return d, err
	}
	ranges = slices.Concat(ranges, repeated, []Range{c.rangeOf(c.Event, c.From, c.To)})
	err = c.read(ctx, c.readSupplied(ctx, s.source, ranges), c.addToJoin, c.addToEntities, c.addReread)
	if err == nil {
		if repeated != nil {
			earliest = 0
		}
		c.onlyJoined = true
		_, err = c.readLabels(ctx, s.source, earliest, c.firstJoined)
	}
	if err == nil {
		err = c.replay(ctx)
	}
	if !bounded {
		return d, err
	}
	return c.depth, err
}

// addReread notes that the second read has found a row again.
func (c *computation) addReread(e *parsed) error {
	if !c.isRow(e.declared, e.order) {
		return nil
	}
	c.record = c.rowRecord(e.order).Int(rereadPart)
	return c.byTime.Add(c.record)
}
