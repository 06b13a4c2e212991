package training

import (
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/extsort"
)

// order is the place of an event in time. For item, see [rowOffset].
type order struct {
	time, arrived, owner, seq, item int64
	live                            bool
}

func (o order) appendTo(r extsort.Record) extsort.Record {
	return r.Int(o.time).Int(o.arrived).Int(o.owner).Int(o.seq).Int(o.item).Bool(o.live)
}

func nextOrder(r *extsort.Record) order {
	return order{r.NextInt(), r.NextInt(), r.NextInt(), r.NextInt(), r.NextInt(), r.NextBool()}
}

// rowRecord starts a record of byTime.
func (c *computation) rowRecord(o order) extsort.Record {
	r := c.record[:0]
	switch {
	case c.ByArrival && o.live:
		r = r.Int(o.arrived).Int(o.seq)
	case c.ByArrival:
		r = r.Int(o.time).Int(0)
	}
	return o.appendTo(r)
}

// nextRowOrder reverses [computation.rowRecord].
func (c *computation) nextRowOrder(r *extsort.Record) order {
	if c.ByArrival {
		_, _ = r.NextInt(), r.NextInt()
	}
	return nextOrder(r)
}

func ownerHash(key string) int64 { return int64(xxhash.Sum64String(key)) }
