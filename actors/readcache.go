package actors

import "bytes"

// Smaller states are cheap to encode, and larger ones too costly to hold twice.
const (
	minCachedRead = 1 << 10
	maxCachedRead = 256 << 10
)

// readCache holds the encoding of a state that was read twice without a turn in between, as by queries that fan out.
type readCache struct {
	seq  uint64 // at the last read
	data []byte
}

// encodeForRead is encode for an activation's current state.
func (s *Shard) encodeForRead(a *activation) ([]byte, error) {
	repeated := a.read.seq == a.seq
	if repeated && a.read.data != nil {
		return a.read.data, nil
	}
	s.residents.grow(a, -int64(len(a.read.data)))
	a.read = readCache{seq: a.seq}
	data, err := s.encode(a.kind, a.state)
	if repeated && len(data) > minCachedRead && len(data) <= maxCachedRead {
		a.read.data = bytes.Clone(data)
		s.residents.grow(a, int64(len(data)))
	}
	return data, err
}
