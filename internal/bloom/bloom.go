// Package bloom has a Bloom filter of a fixed size, with one hash function.
package bloom

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// filterBits must not change, because nodes exchange the results of [Filter.Hashes].
const filterBits = 1 << 24

// Filter is nil until the first key is added, and then takes 2 MiB. With a million keys, 6% of the others pass it.
type Filter []byte

// Add adds a key.
func (f *Filter) Add(key string) { f.AddHash(xxhash.Sum64String(key)) }

// MayHave is true for each key that was added.
func (f *Filter) MayHave(key string) bool { return f.MayHaveHash(xxhash.Sum64String(key)) }

// AddHash is [Filter.Add] for a key that the caller has hashed.
func (f *Filter) AddHash(hash uint64) {
	if *f == nil {
		*f = make(Filter, filterBits/8)
	}
	bit := hash % filterBits
	(*f)[bit/8] |= 1 << (bit % 8)
}

// MayHaveHash is true for each hash that was added.
func (f *Filter) MayHaveHash(hash uint64) bool {
	bit := hash % filterBits
	return *f != nil && (*f)[bit/8]&(1<<(bit%8)) != 0
}

// Hashes returns the low 24 bits of each hash, which for a key is its XXH64. It stops once it has more than a limit.
func (f *Filter) Hashes(limit int) (hashes []uint64) {
	for i, b := range *f {
		for ; b != 0 && len(hashes) <= limit; b &= b - 1 {
			hashes = append(hashes, uint64(8*i+bits.TrailingZeros8(b)))
		}
	}
	return hashes
}
