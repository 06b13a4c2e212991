package feed

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains/grainstest"
	feedv1 "github.com/granary-dev/granary/proto/granary/feed/v1"
)

var start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

func TestKind(t *testing.T) {
	event := rapid.Custom(randomEvent)
	generate := func(t *rapid.T) []grainstest.Event { return rapid.SliceOfN(event, 10, 30).Draw(t, "events") }
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: generate, Scripts: "testdata"})
}

func randomEvent(t *rapid.T) grainstest.Event {
	names := grainstest.Evenly("a", "b", "c", "d", "", "\n")
	post, topic := names.Draw(t, "post"), names.Draw(t, "topic")
	return grainstest.Event{
		Message: grainstest.Evenly[proto.Message](
			&feedv1.Posted{Post: post, Topic: topic}, &feedv1.Shown{Post: post, Author: topic},
			&feedv1.Clicked{Post: post}, &feedv1.Removed{Post: post},
		).Draw(t, "message"),
		At: start.AddDate(grainstest.Evenly(0, -1, -99, 99).Draw(t, "years"), 0, 0), Now: start,
	}
}

func top(t *testing.T, c *grainstest.Cluster, q *feedv1.Rank) []*feedv1.RankedPost {
	t.Helper()
	reply, err := c.Query("feed/u", q)
	if err != nil {
		t.Fatal(err)
	}
	return reply.(*feedv1.Ranking).Posts
}

func TestRankingFollowsChangingTaste(t *testing.T) {
	c, r := grainstest.NewCluster(t, Kind.MustDefine()), rand.New(rand.NewPCG(1, 1))
	const visits = 150
	for _, favorite := range []string{"0", "1"} {
		hits := 0
		for range visits {
			c.Advance(6 * time.Hour)
			for i := range 25 {
				publish(t, c, "feed/u", &feedv1.Posted{Post: fmt.Sprint(r.Int()), Topic: strconv.Itoa(i % 5)}, c.Now())
			}
			for _, p := range top(t, c, &feedv1.Rank{Limit: 5}) {
				chance := 0.05
				if p.Topic == favorite {
					chance = 0.5
					hits++
				}
				publish(t, c, "feed/u", &feedv1.Shown{Post: p.Post, Clicked: r.Float64() < chance}, c.Now())
			}
		}
		// Newest-first shows each topic a fifth of the time.
		if share := float64(hits) / (5 * visits); share < 0.5 {
			t.Errorf("favorite topic %s had a share of %.2f, want at least 0.5", favorite, share)
		}
	}
}

func TestExploration(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	publish(t, c, "feed/u", &feedv1.Posted{Post: "new"}, start)
	explored := 0
	for range 50 {
		publish(t, c, "feed/u", &feedv1.Posted{Post: "old"}, start.Add(-6*time.Hour))
		if top(t, c, &feedv1.Rank{})[0].Post == "old" {
			explored++
		}
		if got := top(t, c, &feedv1.Rank{NoExploration: true}); len(got) != 2 || got[0].Post != "new" {
			t.Fatalf("ranking without exploration = %v", got)
		}
	}
	if explored == 0 || explored > 25 {
		t.Errorf("the older post led %d of 50 rankings, want a minority", explored)
	}
}

func TestOrderAndRepeatsDoNotMatter(t *testing.T) {
	events := []proto.Message{
		&feedv1.Posted{Post: "p", Author: "a", Topic: "t"}, &feedv1.Shown{Post: "p"}, &feedv1.Clicked{Post: "p"},
		&feedv1.Removed{Post: "p"},
	}
	want := &feedv1.Feed{
		History: []*feedv1.Post{
			{Id: "p", IdHash: 0x82079eb1, Author: "a", Topic: "t", Shown: true, Clicked: true},
		},
		Authors:     []*feedv1.Interest{{Name: "a", Impressions: 1, Clicks: 1}},
		Topics:      []*feedv1.Interest{{Name: "t", Impressions: 1, Clicks: 1}},
		Impressions: 1, Clicks: 1,
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		c, order := grainstest.NewCluster(t, Kind.MustDefine()), r.Perm(8)
		for _, i := range order {
			publish(t, c, "feed/u", events[i%4], start)
		}
		if got := c.State("feed/u"); !proto.Equal(got, want) {
			t.Fatalf("order %v gives %v", order, got)
		}
	}
}

func TestStateIsBounded(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for i := range 3000 {
		name := fmt.Sprintf("%-128d", i)
		publish(t, c, "feed/u", &feedv1.Posted{Post: name, Author: name, Topic: name}, start)
		if i%2 == 0 {
			publish(t, c, "feed/u", &feedv1.Clicked{Post: name}, start)
		}
	}
	if size := proto.Size(c.State("feed/u")); size > 800_000 {
		t.Errorf("the state has %d bytes", size)
	}
}

func publish(t *testing.T, c *grainstest.Cluster, grain string, m proto.Message, at time.Time) {
	t.Helper()
	if _, err := c.Publish(grain, grainstest.Event{Message: m, At: at}); err != nil {
		t.Fatal(err)
	}
}
