package registrykind

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// HotFor is how long a report of a hot key lasts.
	HotFor = 2 * time.Minute
	// MaxHotKeys is how many hot keys an app lists.
	MaxHotKeys = 64
)

func reportHot(t *grains.Turn, s *pb.App, e *pb.ReportHot) error {
	now := t.Now().UnixMicro()
	s.Hot = slices.DeleteFunc(s.Hot, func(k *pb.HotKey) bool {
		return k.Hash == e.Hash || now-k.Reported > HotFor.Microseconds()
	})
	s.Hot = append(s.Hot[max(0, len(s.Hot)-MaxHotKeys+1):], &pb.HotKey{Hash: e.Hash, Reported: now})
	return nil
}

// IsHot reports whether the updates of an entity's grain key must go through a combiner.
func IsHot(s *pb.App, key string, now time.Time) bool {
	if len(s.Hot) == 0 {
		return false
	}
	hash := app.KeyHash(key)
	return slices.ContainsFunc(s.Hot, func(k *pb.HotKey) bool {
		return k.Hash == hash && now.UnixMicro()-k.Reported < HotFor.Microseconds()
	})
}

// MayBeHot reports whether a copy of an app may still route a key to combiners. Its report may have ended, and a full
// list may have evicted it.
func MayBeHot(s *pb.App, key string) bool {
	hash := app.KeyHash(key)
	return len(s.Hot) >= MaxHotKeys || slices.ContainsFunc(s.Hot, func(k *pb.HotKey) bool { return k.Hash == hash })
}

// MayCombine reports whether updates may be waiting in an app's combiners.
func MayCombine(s *pb.App, now time.Time) bool {
	return len(s.Hot) > 0 && now.UnixMicro()-s.Hot[len(s.Hot)-1].Reported < 2*HotFor.Microseconds()
}
