package history

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/granary-dev/granary/cluster/history/scan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestSpansCoverExactlyTheirJournalTimes(t *testing.T) {
	x, random := retractionIndex{counted: map[subject][]span{}}, rand.New(rand.NewPCG(1, 1))
	var added []span
	for i := range int64(100) {
		from := random.Int64N(1000)
		added = append(added, span{from, from + random.Int64N(20), i, i})
		x.addSpan(subject{}, added[i])
	}
	for at := range int64(1100) {
		got := x.spanAt(subject{}, at)
		has := func(s span) bool { return s.from <= at && at <= s.to }
		missed := func(s span) bool { return has(s) && (s.first < got.first || s.last > got.last) }
		if (got != nil) != slices.ContainsFunc(added, has) || slices.ContainsFunc(added, missed) {
			t.Fatalf("at %d: got %v", at, got)
		}
	}
}

func TestFullIndexCoversAllKeys(t *testing.T) {
	x := retractionIndex{from: 1, spans: maxSpans - 100}
	for n := range uint64(1000) {
		row := &scan.Row{Key: []byte("a/card/c"), Seq: n, Time: 5}
		x.add(row, &pb.RetractEvent{Seq: n, Type: "sale", Keys: []uint64{n}})
		if !x.mayHave(row) {
			t.Fatalf("record %d is missing", n)
		}
	}
	if len(x.counted) > 102 || x.spanAt(subject{event: "sale", scope: allKeys}, 5) == nil {
		t.Errorf("the index has %d subjects, or none for all keys", len(x.counted))
	}
}
