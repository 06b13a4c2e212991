package queue

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// A blocked key is parked when parkPerKey of its messages wait in the window and parkTotal over all keys, or when the
// window is half full. Parking costs a second read of the journal, so short waits stay in the window.
const (
	parkPerKey = 64
	parkTotal  = 4096
)

// Before orders the points of one shard.
func Before(a, b *brokerv1.Point) bool {
	switch {
	case a.Index != b.Index:
		return a.Index < b.Index
	case a.Ordinal != b.Ordinal:
		return a.Ordinal < b.Ordinal
	}
	return a.Item < b.Item
}

// AfterSplit returns where a new shard is read from. Both halves have the journal up to the split, so the new one
// continues where its parent is, or at the split.
func AfterSplit(parent *brokerv1.Point, split uint64) *brokerv1.Point {
	if parent.Index >= split {
		return &brokerv1.Point{Index: split, Data: split}
	}
	return parent
}

// ApplySplits adds the cursors of new shards.
func ApplySplits(s *brokerv1.Subscription, splits []*brokerv1.Split) {
	for _, split := range splits {
		if split.Shard != uint64(len(s.Cursors))+1 {
			continue
		}
		c := proto.CloneOf(s.Cursors[split.Parent-1])
		c.Point = AfterSplit(c.Point, split.Index)
		unparkCaughtUp(c)
		s.Cursors = append(s.Cursors, c)
	}
}

func unparkCaughtUp(c *brokerv1.Cursor) {
	maps.DeleteFunc(c.Parked, func(_ uint32, p *brokerv1.Point) bool { return !Before(p, c.Point) })
}

// occupancy counts what uses the window.
type occupancy struct {
	messages, waiting, parked int
	blocked                   map[uint32]int // waiting messages by blocked key
}

func (s state) occupancy() *occupancy {
	o := &occupancy{blocked: make(map[uint32]int, s.blocking())}
	for _, span := range s.Window {
		o.messages += len(span.Sizes)
		for _, key := range span.Keys {
			if !s.blocks(span) {
				o.enqueue(key)
			} else if key != 0 {
				o.blocked[key] += 0
			}
		}
	}
	for _, c := range s.Cursors {
		o.parked += len(c.Parked)
	}
	return o
}

func (o *occupancy) enqueue(key uint32) {
	if n, blocked := o.blocked[key]; blocked {
		o.blocked[key] = n + 1
		o.waiting++
	}
}

func (o *occupancy) parks(key uint32) bool {
	n, blocked := o.blocked[key]
	return blocked && (n >= parkPerKey && o.waiting >= parkTotal || o.messages >= MaxWindow/2)
}

// admit moves scanned messages into the window. Scans race with each other, so each one counts only from where the
// cursors are now.
func (s state) admit(scans []*brokerv1.Scan) {
	o := s.occupancy()
	for _, scan := range scans {
		if c := s.Cursors[scan.Shard-1]; len(scan.Only) > 0 {
			s.catchUp(c, scan, o)
		} else {
			s.advance(c, scan, o)
		}
	}
}

// advance moves the cursor of the keys that are not parked.
func (s state) advance(c *brokerv1.Cursor, scan *brokerv1.Scan, o *occupancy) {
	unparked := func(key uint32) bool { return c.Parked[key] == nil }
	if Before(c.Point, scan.From) || slices.ContainsFunc(scan.Skipped, unparked) {
		return
	}
	end := s.take(scan, o, func(p *brokerv1.Point, key uint32) bool {
		if Before(p, c.Point) || c.Parked[key] != nil {
			return false
		}
		if !o.parks(key) {
			return true
		}
		if c.Parked == nil {
			c.Parked = map[uint32]*brokerv1.Point{}
		}
		c.Parked[key] = proto.CloneOf(p)
		return false
	})
	if Before(c.Point, end) {
		c.Point = end
	}
}

// catchUp moves the cursors of parked keys.
func (s state) catchUp(c *brokerv1.Cursor, scan *brokerv1.Scan, o *occupancy) {
	covered := func(key uint32) bool { return c.Parked[key] != nil && !Before(c.Parked[key], scan.From) }
	end := s.take(scan, o, func(p *brokerv1.Point, key uint32) bool { return covered(key) && !Before(p, c.Parked[key]) })
	for _, key := range scan.Only {
		if covered(key) && Before(c.Parked[key], end) {
			c.Parked[key] = end
		}
	}
	unparkCaughtUp(c)
}

// take appends the wanted messages to the window until it is full, and returns the point that it reached.
func (s state) take(scan *brokerv1.Scan, o *occupancy, wants func(*brokerv1.Point, uint32) bool) *brokerv1.Point {
	for _, span := range scan.Spans {
		from, p := 0, pointAt(span, 0)
		endRun := func(to int) {
			if to > from {
				part := slice(span, from, to, status{})
				part.Shard, part.First = scan.Shard, s.LastAckId+1
				s.Window, s.LastAckId = append(s.Window, part), s.LastAckId+uint64(to-from)
			}
			from = to + 1
		}
		for i := range span.Sizes {
			switch key := keyAt(span, i); {
			case o.messages >= MaxWindow:
				endRun(i)
				return p
			case wants(p, key):
				o.messages++
				o.enqueue(key)
			default:
				endRun(i)
			}
			p.Item++
		}
		endRun(len(span.Sizes))
	}
	return scan.To
}
