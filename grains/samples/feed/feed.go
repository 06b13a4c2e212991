// Package feed is the kind "feed": it ranks one user's candidate posts and learns from impressions and clicks.
//
// It shows an online model whose events only count, while the query does the scoring and the exploration.
package feed

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	feedv1 "github.com/granary-dev/granary/proto/granary/feed/v1"
)

const (
	maxCandidates = 500
	maxHistory    = 1000
)

// Kind declares the kind.
var Kind = grains.Kind[*feedv1.Feed]{
	Name:          "feed",
	Version:       1,
	Doc:           "a user's feed: candidate posts ranked by what the user clicks",
	SnapshotEvery: 512, // the state is large compared with an event
	Handlers: grains.Handlers[*feedv1.Feed]{
		grains.On(posted), grains.On(shown), grains.On(clicked), grains.On(removed), grains.Query(rank),
	},
	ValidatesFirst: true,
}

func posted(t *grains.Turn, s *feedv1.Feed, e *feedv1.Posted) error {
	err := cmp.Or(checkPost(e.Post, e.Author, e.Topic), check.NotFuture(t, "event time", t.EventTime()))
	if err != nil || index(s.Candidates, e.Post) >= 0 {
		return err
	}
	if i := index(s.History, e.Post); i >= 0 {
		describe(s, s.History[i], e.Author, e.Topic)
		return nil
	}
	p := newPost(e.Post)
	p.Author, p.Topic, p.PostedMicros = e.Author, e.Topic, t.EventTime().UnixMicro()
	i := len(s.Candidates)
	for i > 0 && s.Candidates[i-1].PostedMicros > p.PostedMicros {
		i--
	}
	s.Candidates = keepLast(slices.Insert(s.Candidates, i, p), maxCandidates)
	return nil
}

func shown(_ *grains.Turn, s *feedv1.Feed, e *feedv1.Shown) error {
	if err := checkPost(e.Post, e.Author, e.Topic); err != nil {
		return err
	}
	p := retire(s, e.Post)
	describe(s, p, e.Author, e.Topic)
	learn(s, p, reaction{impression: !p.Shown, click: e.Clicked && !p.Clicked})
	p.Shown, p.Clicked = true, p.Clicked || e.Clicked
	return nil
}

func clicked(t *grains.Turn, s *feedv1.Feed, e *feedv1.Clicked) error {
	return shown(t, s, &feedv1.Shown{Post: e.Post, Clicked: true})
}

func removed(_ *grains.Turn, s *feedv1.Feed, e *feedv1.Removed) error {
	if err := check.Name("post", e.Post); err != nil {
		return err
	}
	retire(s, e.Post)
	return nil
}

// retire returns the post's entry in the history, moving it there or creating it if necessary.
func retire(s *feedv1.Feed, id string) *feedv1.Post {
	p := newPost(id)
	if i := index(s.Candidates, id); i >= 0 {
		p.Author, p.Topic = s.Candidates[i].Author, s.Candidates[i].Topic
		s.Candidates = slices.Delete(s.Candidates, i, i+1)
	} else if i := index(s.History, id); i >= 0 {
		return s.History[i]
	}
	s.History = keepLast(append(s.History, p), maxHistory)
	return p
}

// describe fills in a missing author or topic, and credits it with the reactions that arrived first.
func describe(s *feedv1.Feed, p *feedv1.Post, author, topic string) {
	earlier := reaction{impression: p.Shown, click: p.Clicked}
	if p.Author == "" {
		p.Author, s.Authors = author, credit(s.Authors, author, earlier)
	}
	if p.Topic == "" {
		p.Topic, s.Topics = topic, credit(s.Topics, topic, earlier)
	}
}

func checkPost(id, author, topic string) error {
	return cmp.Or(check.Name("post", id), check.OptionalName("author", author), check.OptionalName("topic", topic))
}

func newPost(id string) *feedv1.Post {
	return &feedv1.Post{Id: id, IdHash: crc32.ChecksumIEEE([]byte(id))}
}

// index searches backwards because most events concern recent posts.
func index(posts []*feedv1.Post, id string) int {
	want := newPost(id)
	for i, p := range slices.Backward(posts) {
		if p.IdHash == want.IdHash && p.Id == id {
			return i
		}
	}
	return -1
}

func keepLast[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }
