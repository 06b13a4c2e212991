package training

import (
	"sort"

	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// lives divides the records of one key where its time to live deleted it. A key without one has a single life.
type lives struct{ all []life }

// life is also a moment at which the key did not exist, for the rows that read it then.
type life struct {
	eval.Life
	// left counts the records that still need its state.
	left  int
	state *pb.Entity
}

// contact is an event or a mark that names a key with a time to live.
type contact struct {
	// now is its journal time, and event that of the event itself.
	now, event, ttl int64
	// renews says that the key journals it, and replayed that it has samples or is a row.
	renews, replayed bool
}

func (c contact) appendTo(r extsort.Record) extsort.Record {
	return r.Int(arrivalPart).Int(c.now).Int(c.event).Int(c.ttl).Bool(c.renews).Bool(c.replayed)
}

// arrive takes the key's contacts in order of journal time, each without its arrivalPart.
func (l *lives) arrive(r extsort.Record) {
	c := contact{r.NextInt(), r.NextInt(), r.NextInt(), r.NextBool(), r.NextBool()}
	n := len(l.all)
	absent := n == 0 || l.all[n-1].Expired(c.now)
	if n == 0 || absent && c.now > l.all[n-1].Born {
		l.all = append(l.all, life{Life: eval.Life{TTL: c.ttl, Born: c.now, Renewed: c.now - c.ttl - 1}})
	}
	current := &l.all[len(l.all)-1]
	if c.renews && (!absent || !eval.Predates(c.event, c.now, c.ttl)) {
		current.Renew(c.now)
	}
	if c.replayed {
		current.left++
	}
}

// at returns the life of the contact at a journal time.
func (l *lives) at(now int64) *life {
	if len(l.all) == 0 {
		l.all = append(l.all, life{Life: eval.Life{Born: now}})
	}
	return &l.all[max(0, sort.Search(len(l.all), func(i int) bool { return l.all[i].Born > now })-1)]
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
