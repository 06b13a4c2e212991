package scan

import (
	"slices"
	"sort"
	"sync"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/persistence"
)

const (
	// blockBytes of entries form a block, so that seeking one costs much less than reading it.
	blockBytes = 16 << 10
	// These estimate the memory of a block and of a field in it.
	blockOverhead, fieldOverhead, fingerprintBytes = 64, 24, 6
)

// logIndex has the fingerprints of some fields in a shard's log above the floor, which has no columnar copy. It is safe
// for concurrent use.
//
// Invariant: each wanted event after start and up to end is in a block.
type logIndex struct {
	mu     sync.Mutex
	blocks []logBlock
	start  uint64
	end    persistence.Place
	size   int
}

// logBlock describes a range of entries, of which the first has effect.
type logBlock struct {
	first, last uint64
	bytes       int
	// fields has the values of each field.
	fields [][]columns.Fingerprint
}

// probe is an equality on the field with the same position.
type probe struct {
	value   columns.Fingerprint
	integer bool
}

func (b *logBlock) mayMatch(probes []probe) bool {
	for i, p := range probes {
		if !p.value.MayBeAmong(b.fields[i], p.integer) {
			return false
		}
	}
	return true
}

func (b *logBlock) memory() int {
	size := blockOverhead
	for _, values := range b.fields {
		size += fieldOverhead + fingerprintBytes*len(values)
	}
	return size
}

// search returns the position of the first block that ends after an index.
func (x *logIndex) search(after uint64) int {
	return sort.Search(len(x.blocks), func(i int) bool { return x.blocks[i].last > after })
}

// logStep is what an index knows about the log after a position.
type logStep struct {
	// covered is false if it knows nothing.
	covered bool
	// first and last bound the next block to read. If they are 0, there is none up to end.
	first, last uint64
	end         persistence.Place
}

// next describes the log after a place and up to an index. It may be called on nil.
func (x *logIndex) next(at persistence.Place, upto uint64, probes []probe) logStep {
	if x == nil {
		return logStep{}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if at.Index < x.start || at.Index > x.end.Index {
		return logStep{}
	}
	blocks := x.blocks[x.search(at.Index):]
	blocks = blocks[:sort.Search(len(blocks), func(i int) bool { return blocks[i].first > upto })]
	for i := range blocks {
		endsScan := upto < x.end.Index && i == len(blocks)-1 // only reading it gives the Data of the last place
		if b := &blocks[i]; endsScan || b.mayMatch(probes) {
			return logStep{covered: true, first: b.first, last: min(b.last, upto)}
		}
	}
	if upto < x.end.Index {
		at.Index = upto
		return logStep{covered: true, end: at}
	}
	return logStep{covered: true, end: x.end}
}

// extend adds the entries from one place to another, unless another scan has done so, and drops those up to the floor.
// It returns the memory of the index.
func (x *logIndex) extend(floor, from uint64, to persistence.Place, entries []logBlock) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.end.Index == from {
		x.end = to
		for i := range entries {
			x.add(&entries[i])
		}
	}
	x.start = max(x.start, floor)
	sealed := x.search(floor)
	for i := range sealed {
		x.size -= x.blocks[i].memory()
	}
	x.blocks = slices.Delete(x.blocks, 0, sealed)
	return x.size
}

func (x *logIndex) add(e *logBlock) {
	if len(x.blocks) == 0 || x.blocks[len(x.blocks)-1].bytes+e.bytes > blockBytes {
		x.blocks, x.size = append(x.blocks, *e), x.size+e.memory()
		return
	}
	b := &x.blocks[len(x.blocks)-1]
	x.size -= b.memory()
	b.last, b.bytes = e.last, b.bytes+e.bytes
	for i := range b.fields {
		b.fields[i] = append(b.fields[i], e.fields[i]...)
	}
	x.size += b.memory()
}
