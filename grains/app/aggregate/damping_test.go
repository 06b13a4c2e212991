package aggregate_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// pairedShop has visitors and items by key.
type pairedShop map[string]*pb.Entity

func visitsTo(mode, at int64, items ...int) *pb.Update {
	var b aggregate.Builder
	for _, item := range items {
		b.Add(1, aggregate.Sample{Kind: aggregate.Visit, Time: epoch + at, Value: mode, Text: fmt.Sprint("item/", item)})
	}
	return b.Update
}

func (s pairedShop) update(key string, samples []byte) (sends int) {
	if s[key] == nil {
		s[key] = &pb.Entity{}
	}
	pairs := aggregate.Change(s[key], true, nil, samples, nil)
	for _, d := range pairs {
		s.update(d.Key, d.Update.Samples)
	}
	return len(pairs)
}

func (s pairedShop) view(visitor any, at int64, items ...int) (sends int) {
	return s.update(fmt.Sprint(visitor), visitsTo(aggregate.Damped, at, items...).Samples)
}

func (s pairedShop) also(item int, n uint32, scores bool) (list []any) {
	q := &pb.Query{Series: 1, Aggregate: appv1.Aggregate_AGGREGATE_TOGETHER, Input: appv1.Type_TYPE_INT, N: n,
		Scores: scores}
	aggregate.Read(s[fmt.Sprint("item/", item)], nil, func(view *pb.Entity) {
		value, _ := aggregate.Evaluate(view, q, math.MaxInt64/2)
		list, _ = value.([]any)
	})
	return list
}

func TestRelatedItemsSurviveCrawls(t *testing.T) {
	const shelves, shelf, listed = 20, 10, 5
	s, random := pairedShop{}, rand.New(rand.NewPCG(1, 2))
	for visitor := range 300 {
		for _, k := range random.Perm(shelf)[:4] {
			s.view(visitor, 0, visitor%shelves*shelf+k)
		}
	}
	expectRelated := func(percent int) {
		t.Helper()
		related := 0
		for item := range shelves * shelf {
			for _, other := range s.also(item, listed, false) {
				if int(other.(int64))/shelf == item/shelf {
					related++
				}
			}
		}
		if got := 100 * related / (shelves * shelf * listed); got < percent {
			t.Fatalf("%d%% of the listed items are related, want %d%%", got, percent)
		}
	}
	sitemap := random.Perm(shelves * shelf)
	for crawler := range 5 {
		for items := range slices.Chunk(sitemap, 32) {
			s.view(fmt.Sprint("crawler", crawler), second, items...)
			expectRelated(90)
		}
		expectRelated(99)
	}
}

func TestCrawlerWithForgottenItemsSendsNothing(t *testing.T) {
	s := pairedShop{}
	for i := range 2500 {
		sends := s.view("crawler", int64(i)*minute, i%(aggregate.MaxSamples+100))
		if i >= 144 && sends > 0 {
			t.Fatalf("visit %d updated %d items", i, sends)
		}
	}
	s.expectNoPairs(t, aggregate.MaxSamples)
	s.view("crawler", 4*day, 5000, 5001)
	if got := fmt.Sprint(s.also(5000, 9, false)); got != "[5001]" {
		t.Errorf("after a pause: got %s, want [5001]", got)
	}
}

func (s pairedShop) expectNoPairs(t *testing.T, items int) {
	t.Helper()
	for item := range items {
		e := s[fmt.Sprint("item/", item)]
		if e == nil {
			continue
		}
		aggregate.Read(e, nil, func(view *pb.Entity) {
			if left := view.Series[0]; len(left.Texts) > 0 || left.Rest.GetWholeSum() != 0 || left.Rest.GetCount() != 0 {
				t.Fatalf("item %d still has %v", item, left)
			}
		})
	}
}

func TestCrawlsNeitherEvictNorAgePairs(t *testing.T) {
	const item = 1000
	s, random := pairedShop{}, rand.New(rand.NewPCG(1, 2))
	for visitor := range aggregate.MaxTogether {
		s.view(visitor, 0, item, item+1+visitor)
	}
	want := s.also(item, aggregate.MaxTogether, true)
	for crawler := range 3 {
		s.view(fmt.Sprint("crawler", crawler), second, slices.Insert(random.Perm(150), 40, item)...)
	}
	if got := s.also(item, aggregate.MaxTogether, true); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLateDampedVisitsAreBoundedAndRemovable(t *testing.T) {
	const items = 400
	for _, test := range []struct {
		mode                    int64
		events, lines, maxSends int
	}{
		{aggregate.Damped, 600, 1, aggregate.MaxVisitSends},
		{aggregate.Line, 12, aggregate.MaxLines, aggregate.MaxListSends},
	} {
		s, random := pairedShop{}, rand.New(rand.NewPCG(1, 2))
		var added, removed [][]byte
		for range test.events {
			u := visitsTo(test.mode, random.Int64N(4*day), random.Perm(items)[:test.lines]...)
			added, removed = append(added, u.Samples), append(removed, aggregate.Removals(u))
		}
		for _, samples := range slices.Concat(added, removed) {
			sends := s.update("ada", samples)
			if sends > test.maxSends {
				t.Fatalf("mode %d: %d sends, want at most %d", test.mode, sends, test.maxSends)
			}
		}
		s.expectNoPairs(t, items)
	}
}

func TestReloadsCountAsOneVisitor(t *testing.T) {
	shape := &pb.Shape{Id: 1, Distinct: true, Windows: []int64{day}}
	e := &pb.Entity{Layout: &pb.Layout{Shapes: []*pb.Shape{shape}}}
	for i := range int64(10_000) {
		aggregate.Of(e).Add(1, aggregate.NewSample(shape, epoch+i*second, min(i, 2)))
	}
	q := &pb.Query{Series: 1, Aggregate: appv1.Aggregate_AGGREGATE_DISTINCT, Window: day}
	if got, _ := aggregate.Evaluate(e, q, epoch+day/2); got != int64(3) {
		t.Errorf("got %v visitors, want 3", got)
	}
}
