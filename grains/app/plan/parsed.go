package plan

import (
	"hash/maphash"
	"sync/atomic"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The gateway, the lookups and the turn get the same message if one node runs them all. The first leaves its row for
// the others. A collision only costs another parse.

// MaxSharedBytes bounds the memory of the rows that no turn takes, such as those of forwarded events.
const MaxSharedBytes = 4 << 10

type parsed struct {
	message *pb.Event
	event   *Event
	row     Row
}

var (
	parsedSeed  = maphash.MakeSeed()
	parsedSlots [4096]atomic.Pointer[parsed]
)

func parsedSlot(m *pb.Event) *atomic.Pointer[parsed] {
	return &parsedSlots[maphash.Comparable(parsedSeed, m)%uint64(len(parsedSlots))]
}

// Share offers the row of a message to its later readers. Neither may be modified afterwards.
func (e *Event) Share(m *pb.Event, row Row) {
	if len(m.Json) <= MaxSharedBytes {
		parsedSlot(m).Store(&parsed{message: m, event: e, row: row})
	}
}

// ReadShared is [Event.Read] for a message that a turn will read again. The caller must not modify the row.
func (e *Event) ReadShared(m *pb.Event) Row {
	p := parsedSlot(m).Load()
	if p != nil && p.message == m && p.event == e {
		return p.row
	}
	row := e.Read(m.Json)
	e.Share(m, row)
	return row
}

// readLast is [Event.readInto] for the last reader of a message.
func (e *Event) readLast(into Row, m *pb.Event) Row {
	slot := parsedSlot(m)
	p := slot.Load()
	if p == nil || p.message != m || p.event != e {
		return e.readInto(into, m.Json)
	}
	slot.CompareAndSwap(p, nil)
	return append(into[:0], p.row...)
}
