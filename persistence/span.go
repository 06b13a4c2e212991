package persistence

import (
	"bytes"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// longLogBytes is the unsealed size from which a shard's log gets tables of its own. Shorter logs would only add files.
const longLogBytes = 1 << 20

// logSpans ends tables at both edges of each long log. A table with new entries then overlaps no other. Together with
// the shard's other keys, it would be merged with all of the older log in each compaction.
type logSpans struct {
	mu    sync.Mutex
	edges [][]byte // in order
}

// note takes the size of a shard's unsealed log. A log that was long once is likely to grow again, and stays listed.
func (s *logSpans) note(shard, unsealed uint64) {
	if unsealed < longLogBytes {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	start := key(shard, keyLog)
	if i, found := slices.BinarySearchFunc(s.edges, start, bytes.Compare); !found {
		s.edges = slices.Insert(s.edges, i, start, successor(start))
	}
}

// policy is a [pebble.SpanPolicyFunc].
func (s *logSpans) policy(start []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.edges, func(edge []byte) bool { return bytes.Compare(edge, start) > 0 }); i >= 0 {
		end = s.edges[i]
	}
	return pebble.SpanPolicy{}, end, nil
}
