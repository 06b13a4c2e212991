package grainstest

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
)

// SetUnavailable makes the reads of [grains.OnRead] handlers fail for these grains, and succeed for all others. Sends
// are still delivered.
func (c *Cluster) SetUnavailable(names ...string) { c.down = names }

// read returns the current states, whatever age the lookups allow.
func (c *Cluster) read(key string, event proto.Message, lookups []grains.Lookup) *grains.TurnReads {
	if len(lookups) == 0 {
		return nil
	}
	reads := &grains.TurnReads{Copies: map[grains.Ref]grains.Copy[proto.Message]{},
		Parts: map[grains.Part]grains.Fetched{}}
	for _, l := range lookups {
		c.lookUp(reads, l)
		for _, further := range l.Further(key, event, reads.Copies[l.Grain]) {
			c.lookUp(reads, further)
			for _, last := range further.Further(key, event, reads.Copies[further.Grain]) {
				if last.Immutable {
					c.lookUp(reads, last)
				}
			}
		}
	}
	return reads
}

func (c *Cluster) lookUp(reads *grains.TurnReads, l grains.Lookup) {
	r, down := c.resident(l.Grain), slices.Contains(c.down, l.Grain.String())
	var request []byte
	if l.Call != nil && l.Call.RequestWith != nil {
		request = l.Call.RequestWith(c.Now(), func(other grains.Ref) proto.Message { return c.resident(other).state })
	} else if l.Call != nil {
		request = l.Call.Request(c.Now())
	}
	switch {
	case request != nil && down:
		reads.Parts[grains.Part{Grain: l.Grain, Call: l.Call.ID}] = grains.Fetched{Degraded: true}
	case request != nil:
		r.served.Now = c.Now()
		r.undo.Begin(r.kind, r.state)
		response, err := r.kind.Serve(&r.served, r.state, request)
		c.must(err)
		changed := c.restore(r)
		if changed {
			c.t.Fatalf("%v: Serve modified the state", l.Grain)
		}
		reads.Parts[grains.Part{Grain: l.Grain, Call: l.Call.ID}] = grains.Fetched{Response: response}
	case down:
	case l.Seq != 0:
		reads.Parts[grains.Part{Grain: l.Grain, Seq: l.Seq}] = grains.Fetched{Record: r.records[l.Seq]}
	default:
		reads.Copies[l.Grain] = grains.Copy[proto.Message]{State: r.state, Seq: r.seq}
	}
}
