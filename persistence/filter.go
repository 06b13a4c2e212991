package persistence

// Sizes of the filters of event ids and heads. The errors of all stages add up, and each costs a lookup in the store.
// At 16 bits per id, a full stage lets about one new id in 500 pass.
const (
	filterBits  = 16
	filterFirst = 4 << 10   // bytes of the first stage of a filter
	filterMost  = 512 << 10 // bytes of the last; what comes then makes the filter worse, never wrong
	filterProbe = 6         // bits set for an id, in one cache line

	longFilterMost = 2 << 20 // bytes of the last stage in a long bucket
	// uselessBits for each id of the last stage let most new ids pass.
	uselessBits = 2

	filterGrowth = 8 // from stage to stage: each adds its own errors
)

// filter tells which event ids one bucket surely does not hold: a Bloom filter in blocks of a cache line, with larger and
// larger stages as ids come.
type filter struct {
	stages [][]uint64
	inLast int // ids in the last stage
	long   bool
	// full says that the bucket has too many ids for a filter, so its memory was freed.
	full bool
	// unread: the bucket has keys on disk from here on that the filter does not know of.
	unread bool
	next   uint64
}

func (f *filter) add(hash uint64) {
	size, most := 0, filterMost
	if f.long {
		most = longFilterMost
	}
	if n := len(f.stages); n > 0 {
		size = len(f.stages[n-1]) * 8
	}
	switch {
	case f.full, size == most && f.inLast >= size*8/uselessBits:
		f.full, f.stages = true, nil
		return
	case size < most && f.inLast >= size*8/filterBits:
		size = min(max(filterFirst, size*filterGrowth), most)
		f.stages, f.inLast = append(f.stages, make([]uint64, size/8)), 0
	}
	f.inLast++
	block, h := filterBlock(f.stages[len(f.stages)-1], hash)
	for range filterProbe {
		block[h>>6&7] |= 1 << (h & 63)
		h >>= 9
	}
}

func (f *filter) has(hash uint64) bool {
	if f.full {
		return true
	}
	for _, stage := range f.stages {
		block, h := filterBlock(stage, hash)
		n := 0
		for n < filterProbe && block[h>>6&7]&(1<<(h&63)) != 0 {
			h >>= 9
			n++
		}
		if n == filterProbe {
			return true
		}
	}
	return false
}

// filterBlock is the cache line of an id in a stage, and the bits that say where in it.
func filterBlock(stage []uint64, hash uint64) (block *[8]uint64, bits uint64) {
	i := int(hash>>40) % (len(stage) / 8) * 8
	return (*[8]uint64)(stage[i : i+8]), hash * 0x9e3779b97f4a7c15
}
