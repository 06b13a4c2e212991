package replication

import (
	"fmt"
	"runtime"

	"github.com/granary-dev/granary/actors"
)

// fault is what Raft says when it cannot go on. It panics, also for an error of its storage.
type fault string

func (f fault) Error() string { return "raft: " + string(f) }

// cause is why a group cannot go on; a panic that is a mistake of the program goes on.
func cause(p any) error {
	err, ok := p.(error)
	if _, bug := p.(runtime.Error); !ok || bug {
		panic(p)
	}
	return err
}

// try does something to a group. If Raft cannot go on, the group ends, and the others do not.
func (h *Host) try(g *group, fn func(*group) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			why := cause(p)
			h.fail(g, why)
			if g.sent > g.durable {
				err = fmt.Errorf("shard %d: entries up to %d may not be durable, "+
					"but their sends were already dispatched: %w", g.shard, g.sent, why)
			}
		}
	}()
	return fn(g)
}

func (h *Host) fail(g *group, err error) {
	if g.leading {
		h.events = append(h.events, Event{g.shard, actors.Lost{}})
	}
	h.events = append(h.events, Event{g.shard, Failed{fmt.Errorf("shard %d: %w", g.shard, err)}})
	h.Remove(g.shard)
}
