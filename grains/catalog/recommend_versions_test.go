package catalog

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/product"
	"github.com/granary-dev/granary/grains/user"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

func shopOfVersion(t *testing.T, version uint32) *shop {
	return shopOf(t, user.Kind.MustDefine().AtLeast(version), product.Kind.MustDefine().AtLeast(min(version, 2)))
}

// The digest comes from the release that ran version 2.
func TestUserVersion2IsUnchanged(t *testing.T) {
	s, random, digest := shopOfVersion(t, 2), rand.New(rand.NewPCG(1, 2)), fnv.New64a()
	for range 300 {
		u, p := fmt.Sprint("user/", random.IntN(6)), fmt.Sprint(random.IntN(40))
		s.send(u, []proto.Message{
			&userv1.Viewed{Product: p}, &userv1.Viewed{Product: p}, &userv1.Rated{Product: p, HalfStars: 10},
			&userv1.Rated{Product: p, HalfStars: 2}, &userv1.Unrated{Product: p},
		}[random.IntN(5)])
		for _, m := range []proto.Message{s.State(u), s.State("product/" + p)} {
			data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
			if err != nil {
				t.Fatal(err)
			}
			digest.Write(data)
		}
	}
	if got := digest.Sum64(); got != 0x32b1e97d58cc8c81 {
		t.Errorf("digest %#x", got)
	}
}

func TestEarlierInterestsBecomeHabits(t *testing.T) {
	for version := uint32(1); version <= 2; version++ {
		old := shopOfVersion(t, version)
		old.like("u", "A B C")
		old.rate("u", "B", 1)
		s := shopOf(t, restorable(user.Kind), restorable(product.Kind))
		s.at = old.at
		for _, grain := range []string{"user/u", "product/A", "product/B", "product/C"} {
			s.send(grain, old.State(grain))
		}
		if got := slices.Sorted(slices.Values(s.list("u", withSeen))); !slices.Equal(got, []string{"A*", "C*"}) {
			t.Errorf("state of version %d: got %v", version, got)
		}
		s.buy("u", "C")
		s.expectHabits("u", "A:1 C:2")
	}
}
