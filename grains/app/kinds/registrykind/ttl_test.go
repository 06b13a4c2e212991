package registrykind

import (
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestTheLongerTTLAppliesWhileAVersionIsPending(t *testing.T) {
	const absent = -1
	version := func(ttl int64) *pb.Version {
		if ttl == absent {
			return &pb.Version{}
		}
		return &pb.Version{Spec: &appv1.Spec{Entities: []*appv1.EntitySpec{{Name: "e", TtlMicros: ttl}}}}
	}
	for _, c := range [][3]int64{
		{5, absent, 5}, {absent, 5, 5}, {5, 5, 5}, {5, 9, 9}, {9, 5, 9}, {0, 5, 0}, {5, 0, 0}, {0, absent, 0},
	} {
		s := &pb.App{Active: version(c[0]), Pending: version(c[1])}
		if got := shortestTTL(s); got != c[2] || len(Expiring(s)) > 1 {
			t.Errorf("active %d, pending %d: got %v, want %d", c[0], c[1], Expiring(s), c[2])
		}
	}
}
