package training

import (
	"sort"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// lives divides the events of one key where its time to live deleted it. A key without one has a single life.
type lives struct {
	all     []life
	expires int64
}

type life struct {
	// first is the arrival time of its first event, and left counts the records that still need its state.
	first int64
	left  int
	state *pb.Entity
}

// arrive takes the key's events in order of arrival. An event renews the key if the key journals something for it, and
// is replayed if it has samples or is a row.
func (l *lives) arrive(arrived, ttl int64, renews, replayed bool) {
	if n := len(l.all); n == 0 || arrived > l.expires && arrived > l.all[n-1].first {
		l.all = append(l.all, life{first: arrived})
	}
	if renews {
		l.expires = arrived + ttl
	}
	if replayed {
		l.all[len(l.all)-1].left++
	}
}

// at returns the life that an event belongs to.
func (l *lives) at(arrived int64) *life {
	if len(l.all) == 0 {
		l.all = append(l.all, life{first: arrived})
	}
	return &l.all[max(0, sort.Search(len(l.all), func(i int) bool { return l.all[i].first > arrived })-1)]
}

// take returns the state for a replayed record, and releases it with the last one.
func (l *life) take(layout *pb.Layout) *pb.Entity {
	if l.state == nil {
		l.state = &pb.Entity{Layout: layout}
	}
	state := l.state
	l.left--
	if l.left == 0 {
		l.state = nil
	}
	return state
}
