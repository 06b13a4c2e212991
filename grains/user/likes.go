package user

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// maxLikes is how far back the pairs of an interest can be unlearned.
const maxLikes = 1024

// learn sends the start or end of an interest to the products.
func learn(t *grains.Turn, s *userv1.User, c change) {
	if !s.LikesTracked { // version 1 paired neighbours in Interests
		s.Likes, s.LikeAtMicros, s.LikesTracked = slices.Clone(s.Interests), slices.Clone(s.InterestAtMicros), true
	}
	fan := c.before.fan() || slices.Contains(s.Likes, c.product)
	switch {
	case c.liked && fan:
		interested(t, s, c.product, c.at, true)
	case c.liked:
		like(t, s, c)
	default:
		dropInterest(s, c.product)
		if k, m := recall(s, c.product); m.interested {
			s.KnownMarks[k.index] |= withdrawnMark
		}
		if fan {
			withdraw(t, s, c)
		}
	}
}

func like(t *grains.Turn, s *userv1.User, c change) {
	if !c.before.interested {
		s.InterestCount++
	}
	end := len(s.Likes)
	others, distances := preceding(s, end)
	t.Send("product/"+c.product, &productv1.Interested{User: t.Key(), Others: others, Distances: distances})
	s.Likes = window.Put(s.Likes, end, c.product, maxLikes)
	s.LikeAtMicros = window.Put(s.LikeAtMicros, end, c.at, maxLikes)
	dropInterest(s, c.product) // it may have outlived the memory of it
	addInterest(s, c.product, c.at, nil)
}

// withdraw reverses like. Each pair ends through the product that started it: sends are ordered only between the same
// two grains, so on another route the end could overtake the start.
func withdraw(t *grains.Turn, s *userv1.User, c change) {
	i := slices.Index(s.Likes, c.product)
	if i < 0 { // its pairs are no longer known
		t.Send("product/"+c.product, &productv1.Withdrawn{User: t.Key(), InterestedAtMicros: c.before.at})
		return
	}
	others, distances := preceding(s, i)
	t.Send("product/"+c.product, &productv1.Withdrawn{
		User: t.Key(), Others: others, Distances: distances, InterestedAtMicros: s.LikeAtMicros[i],
	})
	for d := 1; d <= maxTogether && i+d < len(s.Likes); d++ {
		if later := s.Likes[i+d]; later != "" {
			t.Send("product/"+later, &productv1.Withdrawn{
				User: t.Key(), PairsOnly: true, Others: []string{c.product}, Distances: []uint32{uint32(d)},
			})
		}
	}
	s.Likes[i] = "" // the gap preserves the distances between the others
	for n := len(s.Likes) - 1; n >= 0 && s.Likes[n] == ""; n-- {
		s.Likes, s.LikeAtMicros = s.Likes[:n], s.LikeAtMicros[:n]
	}
}

// preceding returns the earlier likes that the i-th is paired with, nearest first.
func preceding(s *userv1.User, i int) (products []string, distances []uint32) {
	for d := 1; d <= min(i, maxTogether); d++ {
		if earlier := s.Likes[i-d]; earlier != "" {
			products, distances = append(products, earlier), append(distances, uint32(d))
		}
	}
	return products, distances
}
