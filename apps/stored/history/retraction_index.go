package history

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/bloom"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// deliveryLag allows for the time between an owner's turn and its effect on other entities. That may also come
	// first, through a hold or a batch.
	deliveryLag = int64(shardcall.MaxPollTime / time.Microsecond)
	// maxSpans bounds an index to about 30 MiB. Further retractions count for all keys.
	maxSpans = 1 << 18
)

// retractionIndex summarizes the retractions from a journal time on. It has false positives, but no false negatives.
type retractionIndex struct {
	// from is 0 until the first scan. Records before expiredBefore may have been lost.
	from, expiredBefore int64
	records             bloom.Filter
	// hashes has the same records, until they are too many for a grouping.
	hashes []uint64
	// counted has disjoint spans in order of journal time.
	counted map[subject][]span
	spans   int
	// earliest is the start of the first span, or 0.
	earliest int64
	// types has those of the retracted events.
	types []string
}

// subject is a set of features: those over one type of event, within a scope.
type subject struct {
	event string
	scope scope
	// key is the hash of a grain key, for oneKey.
	key uint64
}

type scope uint8

const (
	oneKey scope = iota
	allKeys
	// A retraction does not name the keys that its pairs have reached, nor always those of its labels.
	allPairs
	allLabels // of every type of event
)

// span covers some retracted events. They counted at the journal times from and to, inclusive, and have the event times
// first to last.
type span struct{ from, to, first, last int64 }

func (x *retractionIndex) covers(journalTime int64) bool { return x.from != 0 && x.from <= journalTime }

// mayHave reports whether a record may be retracted.
func (x *retractionIndex) mayHave(row *scan.Row) bool {
	if !x.covers(row.Time) || row.Time <= x.expiredBefore {
		return true
	}
	return x.records.MayHaveHash(xxhash.Sum64(row.Key) + row.Seq)
}

// add takes the record of a retraction, and its payload.
func (x *retractionIndex) add(row *scan.Row, e *pb.RetractEvent) {
	for _, seq := range append(e.Rechecks, e.Seq) {
		x.records.AddHash(xxhash.Sum64(row.Key) + entitykind.RecordSeq(seq))
		if len(x.hashes) <= group.MaxSeparate {
			x.hashes = append(x.hashes, group.RecordHash(row.Key, entitykind.RecordSeq(seq)))
		}
	}
	x.addScope(entitykind.ScopeOf(e, row.Time))
}

func (x *retractionIndex) addScope(e *pb.RetractionScope) {
	if x.counted == nil {
		x.counted = map[subject][]span{}
	}
	if !slices.Contains(x.types, e.Type) {
		x.types = append(x.types, e.Type)
	}
	s := span{e.Arrived - deliveryLag, e.Retracted + deliveryLag, e.Time, e.Time}
	x.earliest = min(s.from, cmp.Or(x.earliest, s.from))
	x.addSpan(subject{event: e.Type, scope: allPairs}, s)
	if e.Labels || x.spans >= maxSpans {
		x.addSpan(subject{scope: allLabels}, s)
	}
	if x.spans >= maxSpans {
		x.addSpan(subject{event: e.Type, scope: allKeys}, s)
		return
	}
	for _, key := range e.Keys {
		x.addSpan(subject{e.Type, oneKey, key}, s)
	}
}

func (x *retractionIndex) addSpan(of subject, s span) {
	spans := x.counted[of]
	start := sort.Search(len(spans), func(i int) bool { return spans[i].to >= s.from })
	end := start
	for ; end < len(spans) && spans[end].from <= s.to; end++ {
		o := spans[end]
		s = span{min(s.from, o.from), max(s.to, o.to), min(s.first, o.first), max(s.last, o.last)}
	}
	x.counted[of] = slices.Replace(spans, start, end, s)
	x.spans += 1 - (end - start)
}

// spanAt returns the span that has a journal time, or nil.
func (x *retractionIndex) spanAt(of subject, arrived int64) *span {
	spans := x.counted[of]
	i := sort.Search(len(spans), func(i int) bool { return spans[i].to >= arrived })
	if i == len(spans) || spans[i].from > arrived {
		return nil
	}
	return &spans[i]
}

// countedLabel reports whether a key may have had a retracted value of a label at a journal time.
func (x *retractionIndex) countedLabel(key, label string, arrived int64) bool {
	hash := entitykind.LabelHash(key, label)
	gave := func(event string) bool { return x.spanAt(subject{event, oneKey, hash}, arrived) != nil }
	return x.spanAt(subject{scope: allLabels}, arrived) != nil || slices.ContainsFunc(x.types, gave)
}

// inWindow reports whether a feature at an event time may cover a span, which may be nil. The tile on the edge of a
// window reaches beyond it.
func (s *span) inWindow(q *pb.Query, at int64) bool {
	ahead := max(q.Ahead, plan.MaxAhead.Microseconds())
	return s != nil && s.first <= at+ahead && (q.Window == 0 || s.last >= at-q.Window-q.Window/16)
}

// appendAffected appends the columns of a target in which a decision may have counted a retracted event or label.
// The decision may have read the target under the key of any generation, so the caller tries each of them.
func (x *retractionIndex) appendAffected(columns []int, t *plan.Target, key string, at, arrived int64) []int {
	hash := app.KeyHash(key)
	for i, f := range t.Features {
		q := t.QueriesFor(false)[i]
		covers := func(event string) bool {
			return x.spanAt(subject{event, oneKey, hash}, arrived).inWindow(q, at) ||
				x.spanAt(subject{event, allKeys, 0}, arrived).inWindow(q, at)
		}
		counted := func(label string) bool { return x.countedLabel(key, label, arrived) }
		switch {
		case (q.Labels || q.Adjusted) && slices.ContainsFunc(t.LabelsOf(i), counted),
			f.By != "" && x.spanAt(subject{f.Event, allPairs, 0}, arrived) != nil,
			covers(f.Event),
			f.Since != "" && covers(f.Since):
			columns = append(columns, t.FirstColumn+i)
		}
	}
	return columns
}
