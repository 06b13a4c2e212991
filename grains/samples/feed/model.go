package feed

import (
	"cmp"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/portable"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	feedv1 "github.com/granary-dev/granary/proto/granary/feed/v1"
)

const (
	defaultLimit = 10
	maxInterests = 500
	halveAt      = 1000 // impressions; forgetting lets the ranking follow a change of taste
	priorClicks  = 2    // evidence that an unknown author or topic is average
	halfLife     = 24 * time.Hour
	exploration  = 0.5 // largest noise in standard deviations; small, because the best of many noisy scores is chosen
)

// reaction is what an event adds to the counts.
type reaction struct{ impression, click bool }

func (r reaction) addTo(impressions, clicks *float64) {
	if r.impression {
		*impressions++
	}
	if r.click {
		*clicks++
	}
}

func learn(s *feedv1.Feed, p *feedv1.Post, r reaction) {
	s.Authors, s.Topics = credit(s.Authors, p.Author, r), credit(s.Topics, p.Topic, r)
	if r.addTo(&s.Impressions, &s.Clicks); s.Impressions < halveAt {
		return
	}
	s.Impressions, s.Clicks = s.Impressions/2, s.Clicks/2
	for _, in := range slices.Concat(s.Authors, s.Topics) {
		in.Impressions, in.Clicks = in.Impressions/2, in.Clicks/2
	}
}

// credit counts a reaction for an author or topic, and moves it to the end of the list.
func credit(list []*feedv1.Interest, name string, r reaction) []*feedv1.Interest {
	if name == "" || r == (reaction{}) {
		return list
	}
	i := slices.IndexFunc(list, func(in *feedv1.Interest) bool { return in.Name == name })
	if i < 0 {
		i, list = len(list), append(list, &feedv1.Interest{Name: name})
	}
	in := list[i]
	r.addTo(&in.Impressions, &in.Clicks)
	return keepLast(append(slices.Delete(list, i, i+1), in), maxInterests)
}

// posterior returns the ratio of an interest's clicks to those expected at the user's average rate, and the
// approximate variance of its logarithm, under a Gamma-Poisson model. A nil interest gives the prior.
func posterior(s *feedv1.Feed, in *feedv1.Interest) (lift, variance float64) {
	expected := in.GetImpressions() * (s.Clicks + 1) / (s.Impressions + 2)
	clicks := in.GetClicks() + priorClicks
	return clicks / (expected + priorClicks), 1 / clicks
}

// rank explores like Thompson sampling: the less is known about a post's author and topic, the noisier its score.
func rank(v *grains.View, s *feedv1.Feed, q *feedv1.Rank) (*feedv1.Ranking, error) {
	limit := cmp.Or(q.Limit, defaultLimit)
	if err := check.Range("limit", limit, 1, maxCandidates); err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(v.Grain.Key))), v.Seq))
	authors, topics := byName(s.Authors), byName(s.Topics)
	posts := make([]*feedv1.RankedPost, 0, len(s.Candidates))
	for _, p := range slices.Backward(s.Candidates) {
		authorLift, authorVariance := posterior(s, authors[p.Author])
		topicLift, topicVariance := posterior(s, topics[p.Topic])
		age := s.Candidates[len(s.Candidates)-1].PostedMicros - p.PostedMicros
		ranked := &feedv1.RankedPost{Post: p.Id, Author: p.Author, Topic: p.Topic, Lift: authorLift * topicLift}
		ranked.Score = portable.Log(ranked.Lift) - math.Ln2*float64(age)/float64(halfLife.Microseconds())
		if !q.NoExploration {
			noise := float64(random.Float64()) - float64(random.Float64())
			ranked.Score += float64(exploration * noise * math.Sqrt(authorVariance+topicVariance))
		}
		posts = append(posts, ranked)
	}
	slices.SortStableFunc(posts, func(a, b *feedv1.RankedPost) int { return cmp.Compare(b.Score, a.Score) })
	return &feedv1.Ranking{Posts: posts[:min(len(posts), int(limit))]}, nil
}

func byName(list []*feedv1.Interest) map[string]*feedv1.Interest {
	m := make(map[string]*feedv1.Interest, len(list))
	for _, in := range list {
		m[in.Name] = in
	}
	return m
}
