package group

import (
	"github.com/cespare/xxhash/v2"
	"github.com/parquet-go/parquet-go/bloom"
)

const (
	// MaxSeparate bounds the hashes of a filter, which is sent with the request for each page.
	MaxSeparate = 1 << 18
	// filterBits for each hash give about 0.1% of false positives.
	filterBits = 16
	// spread distributes small numbers over 64 bits.
	spread = 0x9e3779b97f4a7c15
)

type filter = bloom.SplitBlockFilter

// RecordHash identifies a record in a filter.
func RecordHash(owner []byte, seq uint64) uint64 { return xxhash.Sum64(owner) + seq*spread }

// IDHash identifies a decision in a filter, from the XXH64 of its id. Only the low 24 bits count, because a reader of
// labels keeps no more.
func IDHash(xxh64 uint64) uint64 { return xxh64 % (1 << 24) * spread }

// Filter returns the encoded Bloom filter of some hashes.
func Filter(hashes []uint64) []byte {
	if len(hashes) == 0 {
		return nil
	}
	f := make(filter, bloom.NumSplitBlocksOf(int64(len(hashes)), filterBits))
	f.InsertBulk(hashes)
	return f.Bytes()
}

func openFilter(data []byte) filter {
	f := make(filter, len(data)/bloom.BlockSize) // data may not be aligned
	copy(f.Bytes(), data)
	return f
}
