package tally

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func count(version uint32, day int64, score float64) *pb.Count {
	return &pb.Count{Event: "e", Day: day, Decision: &appv1.Decision{Version: version, Outcome: "approve",
		Failed: []string{"r"}, Scores: []*appv1.Score{{Model: "m", Value: &score}}}}
}

func TestMergeEqualsOneTallyBeyondTheLimits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	whole, merged, parts := &pb.Tally{}, &pb.Tally{}, make([]pb.Tally, 16)
	for range 20_000 {
		// Multiples of 1/64 add exactly in any order.
		e := count(1+random.Uint32N(3*MaxVersions), random.Int64N(2*MaxDays), float64(random.IntN(65))/64)
		if random.IntN(4) == 0 {
			e.Change = &pb.LabelCount{Label: 7, Positives: 1, Negatives: -random.Int64N(2)}
		}
		Add(whole, e)
		Add(&parts[random.IntN(len(parts))], e)
	}
	for i := range parts {
		Merge(merged, &parts[i])
	}
	if !proto.Equal(merged, whole) || len(whole.Days) != MaxDays || len(whole.Versions) != MaxVersions {
		t.Errorf("the merge differs, or has %d days and %d versions", len(merged.Days), len(merged.Versions))
	}
}

func TestOnlyVersion2CountsOutcomesByDay(t *testing.T) {
	s := &pb.Tally{}
	AddV1(s, count(1, 7, 0.5))
	if s.Days[0].Outcomes != nil {
		t.Errorf("version 1 would no longer replay: %v", s)
	}
	e := count(2, 7, 0.5)
	Add(s, e)
	if n := s.Days[0].Outcomes[0].Decisions; n != 1 {
		t.Errorf("got %d decisions, want 1", n)
	}
	got, before := testing.AllocsPerRun(10, func() { Add(s, e) }), testing.AllocsPerRun(10, func() { AddV1(s, e) })
	if got > before {
		t.Errorf("a decision takes %v allocations, and %v in version 1", got, before)
	}
}

func TestMisdatedEventDisplacesOneDay(t *testing.T) {
	s := &pb.Tally{}
	for day := range int64(MaxDays) {
		Add(s, count(1, 1000+day, 0.5))
	}
	Add(s, count(1, 0, 0.5))
	Add(s, count(1, 20_000, 0.5))
	if len(s.Days) != MaxDays || s.Days[0].Day != 1001 {
		t.Errorf("got %d days from %d", len(s.Days), s.Days[0].Day)
	}
}

func TestShrunkDaysAreNeverPartlyCounted(t *testing.T) {
	large, small := &pb.Tally{}, &pb.Tally{}
	for day := range int64(100) {
		Add(large, count(1, day, 0.5))
		Add(small, count(1, day, 0.5))
	}
	limit := large.SizeVT() / 2
	Shrink(large, limit)
	Add(large, count(1, 0, 0.5))
	if Merge(small, large); large.SizeVT() > limit || len(small.Days) < 40 {
		t.Fatalf("got %d bytes and %d days", large.SizeVT(), len(small.Days))
	}
	for _, day := range small.Days {
		if n := day.Histograms[0].Counts[0]; n != 2 {
			t.Errorf("day %d has %d scores", day.Day, n)
		}
	}
}

func TestBucketsAreOrderedAndFine(t *testing.T) {
	distinct := []float64{-1e9, -1.1, -1, -1e-6, 0, 1e-7, 1.1e-7, 0.4, 0.5, 0.55, 0.999, 0.9991, 1, 1.01, 1.1, 1e9}
	for i := 1; i < len(distinct); i++ {
		if Bucket(distinct[i-1]) >= Bucket(distinct[i]) {
			t.Errorf("%v is not in a later bucket than %v", distinct[i], distinct[i-1])
		}
	}
	random, scores := rand.New(rand.NewPCG(1, 1)), []float64{-math.MaxFloat64, math.MaxFloat64}
	for range 10_000 {
		scores = append(scores, random.NormFloat64())
	}
	slices.Sort(scores)
	if !slices.IsSortedFunc(scores, func(a, b float64) int { return int(Bucket(a) - Bucket(b)) }) {
		t.Error("a higher score has a lower bucket")
	}
}
