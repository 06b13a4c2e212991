package actors

import (
	"github.com/granary-dev/granary/internal/entry"
)

// maxHeadSnapshot is the largest state that is snapshotted into its grain's head. Listing grains reads every head.
const maxHeadSnapshot = 2 << 10

func (a *activation) fitsHead(size int64) bool {
	return size <= maxHeadSnapshot && !a.kind.Stateless()
}

// coversTurn reports whether a snapshot follows the record in s.rec at once, because its grain is about to leave
// memory. That spares the floor a load, and all replicas their seeks.
func (s *Shard) coversTurn(a *activation, size int64) bool {
	if !a.kind.RarelyUsed || !a.fitsHead(size) {
		return false
	}
	if a.kind.OneEvent {
		return s.rec.Seq <= 2 // one follow-up, such as a label, is common; further events tend to come in bursts
	}
	return a.ring == &s.residents.brief
}

// markHead tells replicas what the record in s.rec does to its grain's head. If it is covered, the caller must
// append the state as a head snapshot right after the record.
func (s *Shard) markHead(a *activation) (state []byte, covered bool) {
	state, covered = s.covering, s.covered
	s.covering, s.covered = nil, false
	if covered {
		s.extend(entry.ExtensionCovered, nil)
	} else if a.inHead {
		s.extend(entry.ExtensionSpill, nil)
		a.inHead = false
	}
	return state, covered
}

// headExtension marks the next snapshot of a grain as a head snapshot. It is valid until the next call.
func (s *Shard) headExtension(a *activation, exclusive bool) entry.Extension {
	last := entry.HeadSnapshot{Exclusive: exclusive, Back: s.next - a.last, Age: uint64(s.time - a.time),
		Ordinal: a.ordinal}
	s.headBuf = last.Append(s.headBuf[:0])
	return entry.Extension{ID: entry.ExtensionHead, Data: s.headBuf}
}
