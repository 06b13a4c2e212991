package broker

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

const (
	// scanBytes is the most journal that one Claim covers.
	scanBytes = 8 << 20
	// readAhead is the least that a scan looks for, so that small pulls seldom scan.
	readAhead = 256
	// expiredBytes is what an expired message adds to a Claim, at most.
	expiredBytes = 64
	// Progress without messages is journaled only from these distances. Otherwise an idle subscription would keep
	// recording that it has read its own records.
	idleBytes   = 256 << 10
	idleEntries = 1024
)

// address identifies a record by its shard, the preceding entry and its ordinal.
type address struct {
	shard, index uint64
	ordinal      uint32
}

func addressOf(shard uint64, p *brokerv1.Point) address { return address{shard, p.Index, p.Ordinal} }

// scanner finds the messages for one Claim.
type scanner struct {
	*pull
	budget, wanted, bytes int
	scans                 []*brokerv1.Scan
	records               map[address]*record
	// batches has the time of publication of each record that is part of a batch, also if it is filtered out.
	batches []int64
	// urgent means that the scans should be journaled now.
	urgent bool
}

// scan reads planned ranges until it has enough. A shard that fails does not hold back the others.
func (p *pull) scan(ctx context.Context, plan queue.Plan) *scanner {
	s := &scanner{pull: p, budget: scanBytes, wanted: max(p.limit-plan.Ready, readAhead), records: map[address]*record{}}
	first := p.rotation.Add(1)
	for i := range uint64(len(plan.Scans)) {
		if !s.hungry() {
			break
		}
		scan := plan.Scans[(first+i)%uint64(len(plan.Scans))]
		if err := s.tryFill(ctx, scan); err != nil {
			p.failed = err
		} else if queue.Before(scan.From, scan.To) {
			s.scans = append(s.scans, scan)
			s.urgent = s.urgent || len(scan.Spans) > 0 || len(scan.Only) > 0 || s.budget <= 0
			p.progress = p.progress || scan.To.Index-scan.From.Index >= idleEntries
		}
	}
	p.read += scanBytes - s.budget
	return s
}

func (s *scanner) hungry() bool {
	return s.wanted > 0 && s.budget > 0 && s.bytes <= queue.MaxBatchBytes
}

// fill reads the range of a scan and sets its Spans, Skipped and To.
func (s *scanner) fill(ctx context.Context, scan *brokerv1.Scan) error {
	parked, limit, skipped := s.state.Cursors[scan.Shard-1].Parked, scan.To, map[uint32]bool{}
	tail := s.watcher.end(scan.Shard)
	w := &walk{source: s.source, shard: scan.Shard, at: scan.From, upto: tail.Index, notBefore: s.state.NotBefore,
		budget: &s.budget, selects: s.state.owned(scan.Shard), skips: s.reportGap}
	wants := func(p *brokerv1.Point, key uint32) bool {
		if parked[key] != nil {
			skipped[key] = true
		}
		return parked[key] == nil && !queue.Before(p, scan.From)
	}
	if len(scan.Only) > 0 {
		if w.upto = limit.Index; limit.Ordinal > 0 || limit.Item > 0 {
			w.upto++
		}
		wants = func(p *brokerv1.Point, key uint32) bool {
			_, listed := slices.BinarySearch(scan.Only, key)
			return listed && !queue.Before(p, parked[key]) && queue.Before(p, limit)
		}
	} else if end := s.emptyUntil[scan.Shard]; end != nil && queue.Before(w.at, end) {
		w.at = end
	}
	w.visit = func(p *brokerv1.Point, r *record) bool {
		s.collect(scan, p, r, wants)
		return s.hungry()
	}
	if err := s.walk(ctx, w); err != nil {
		return err
	}
	if s.rolledBack(scan.Shard, w.at, tail) {
		return answer.InvalidCode(codes.OutOfRange, answer.PositionOutOfRange, "subscription",
			"its position is not in the journal of shard %d, which was rolled back; seek to a time before that", scan.Shard)
	}
	if limit == nil || queue.Before(w.at, limit) {
		scan.To = w.at
	}
	if scan.Skipped = slices.Sorted(maps.Keys(skipped)); len(skipped) > 0 {
		s.urgent = true
	} else if limit == nil && len(scan.Spans)+len(scan.Failed) == 0 {
		s.emptyUntil[scan.Shard] = scan.To
	}
	return nil
}

// rolledBack detects a cursor from a lost timeline, after which all entries would be skipped as fenced off.
func (p *pull) rolledBack(shard uint64, reached *brokerv1.Point, tail routing.Place) bool {
	if tail.Index != 0 && shard <= uint64(len(p.initial)) && p.initial[shard-1].Point.Index > tail.Index {
		return true
	}
	return reached.Index == tail.Index && reached.Data != tail.Data && reached.Data != routing.AnyData
}

// collect adds the wanted messages of a record to a scan.
func (s *scanner) collect(scan *brokerv1.Scan, p *brokerv1.Point, r *record, wants func(*brokerv1.Point, uint32) bool) {
	if r.publication != nil && r.parts > 0 {
		s.batches = append(s.batches, r.Published)
	}
	var span *brokerv1.Span
	for i, m := range r.Items {
		if m == nil {
			span, s.progress = nil, s.progress || s.source.topic != nil // an erased message counts as acknowledged
			continue
		}
		key := s.keyHash(m)
		p.Item = uint32(i)
		if !s.passes(scan, p, delivery{m, r.origin}, wants(p, key)) {
			span, s.progress = nil, true
			continue
		}
		if span == nil || (key != 0) != (len(span.Keys) > 0) {
			span = &brokerv1.Span{
				Point: &brokerv1.Point{Index: p.Index, Data: p.Data, Ordinal: p.Ordinal, Item: p.Item}, Time: r.time,
			}
			scan.Spans, s.records[addressOf(scan.Shard, p)] = append(scan.Spans, span), r
		}
		size := m.SizeVT()
		if span.Sizes = append(span.Sizes, uint32(size)); key != 0 {
			span.Keys = append(span.Keys, key)
		}
		if r.time < s.before { // the claim only counts it
			s.bytes += expiredBytes
		} else {
			s.wanted, s.bytes = s.wanted-1, s.bytes+size
		}
	}
}
