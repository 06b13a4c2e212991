package actorkind

import (
	"fmt"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/lru"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// A timer starts a new chain, so the budget of a chain cannot stop actors that multiply through timers. A family is
// the actors that descend from one timer: those that its runs create, those that their timers create, and so on. Each
// node counts a family's new actors by generation, and stops a family that grows exponentially. A wide fan-out, and
// actors that each have a successor, do not.

const (
	// MaxGeneration is the size beyond which a generation stops its family, if that is multiplying.
	MaxGeneration = 10_000
	// A family multiplies if this many generations in a row are each a quarter larger than the one before.
	growingGenerations = 3
	// familyWindow is how long a node keeps a family's counts.
	familyWindow = time.Hour
)

var errMultiplying = fmt.Errorf("actors multiply through timers: each generation is larger than the last, and one has "+
	"more than %d new actors", MaxGeneration)

// families counts on one node, as [chains] does.
type families struct {
	mu     sync.Mutex
	counts lru.Cache[familyID, *family]
}

// familyID has the app's version, so that a fix starts new counts.
type familyID struct {
	family  uint64
	version uint32
}

type family struct {
	since   time.Time
	births  map[uint32]int
	stopped bool
}

// lineageOf returns the lineage of the actors that a run of a timer creates.
func lineageOf(grainKey string, s *pb.Actor, timer *pb.Timer) *pb.Lineage {
	if s.Lineage == nil {
		return &pb.Lineage{Family: xxhash.Sum64String(grainKey + "#" + timer.Name), Generation: 1}
	}
	return &pb.Lineage{Family: s.Lineage.Family, Generation: s.Lineage.Generation + 1}
}

// admit counts some new actors, and refuses a family that has been stopped.
func (fs *families) admit(lineage *pb.Lineage, version uint32, births int, now time.Time) error {
	if lineage == nil {
		return nil
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	id := familyID{lineage.Family, version}
	f := fs.counts.Get(id)
	if f == nil || now.Sub(f.since) > familyWindow {
		if births == 0 {
			return nil
		}
		f = &family{since: now, births: map[uint32]int{}}
		fs.counts.Put(id, f, 1)
	}
	f.births[lineage.Generation] += births
	f.stopped = f.stopped || f.multiplies(lineage.Generation)
	if f.stopped {
		return errMultiplying
	}
	return nil
}

func (f *family) multiplies(generation uint32) bool {
	for back := range uint32(growingGenerations) {
		children, parents := f.births[generation-back], f.births[generation-back-1]
		if parents == 0 || 4*children < 5*parents {
			return false
		}
	}
	return f.births[generation] > MaxGeneration
}
