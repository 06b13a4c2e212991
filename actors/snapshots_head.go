package actors

import "github.com/granary-dev/granary/internal/entry"

// maxHeadSnapshot is the largest state that is snapshotted into its grain's head. Listing grains reads every head.
const maxHeadSnapshot = 2 << 10

func (a *activation) fitsHead(size int64) bool {
	return size <= maxHeadSnapshot && !a.kind.Stateless()
}

// headExtension marks the next snapshot of a grain as a head snapshot. It is valid until the next call.
func (s *snapshots) headExtension(a *activation, exclusive bool) entry.Extension {
	last := entry.HeadSnapshot{Exclusive: exclusive, Back: s.proposals.next - a.last, Age: uint64(s.time - a.time),
		Ordinal: a.ordinal}
	s.headBuf = last.Append(s.headBuf[:0])
	return entry.Extension{ID: entry.ExtensionHead, Data: s.headBuf}
}
