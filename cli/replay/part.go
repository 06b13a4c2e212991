package replay

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"strings"
)

// Hashes are the grains whose names have hashes from First to Last.
type Hashes struct{ First, Last uint64 }

func (h Hashes) contains(hash uint64) bool { return h.First <= hash && hash <= h.Last }

// clip returns the hashes that are also in o, and whether there are any.
func (h Hashes) clip(o Hashes) (Hashes, bool) {
	h = Hashes{max(h.First, o.First), min(h.Last, o.Last)}
	return h, h.First <= h.Last
}

// Part is the Ith of N equal shares of the hash ring, from 1. Unlike a set of shards, it is not changed by splits.
type Part struct{ I, N uint64 }

// ParsePart reads "I/N".
func ParsePart(text string) (Part, error) {
	first, second, _ := strings.Cut(text, "/")
	i, errI := strconv.ParseUint(first, 10, 32)
	n, errN := strconv.ParseUint(second, 10, 32)
	if errI != nil || errN != nil || i < 1 || i > n {
		return Part{}, errors.New("want I/N with I from 1 to N, such as 2/8")
	}
	return Part{i, n}, nil
}

func (p Part) String() string { return fmt.Sprintf("%d/%d", max(p.I, 1), max(p.N, 1)) }

// Hashes returns the part's share.
func (p Part) Hashes() Hashes {
	if p.N <= 1 {
		return Hashes{0, math.MaxUint64}
	}
	first, _ := bits.Div64(p.I-1, 0, p.N)
	if p.I == p.N {
		return Hashes{first, math.MaxUint64}
	}
	next, _ := bits.Div64(p.I, 0, p.N)
	return Hashes{first, next - 1}
}
