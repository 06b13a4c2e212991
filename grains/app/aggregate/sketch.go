package aggregate

import (
	"math"
	"slices"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The sketches use integers only, and reading one never changes it.
const (
	// maxHashes gives the bottom-k estimate a standard error of 4.4%.
	maxHashes = 512
	// A bucket is a double without its last bucketShift bits, so it is at most 1/64 of its values wide.
	bucketShift = 52 - 6
	maxBuckets  = 2048
	// keptFrequent bounds a Misra-Gries summary, which undercounts by at most 1/keptFrequent of the samples.
	keptFrequent = 64
)

// mix is the finalizer of SplitMix64.
func mix(value int64) uint32 {
	x := uint64(value) + 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return uint32((x ^ x>>31) >> 32)
}

// addHash reports whether a larger hash could still be kept.
func addHash(t *pb.Tile, hash uint32) bool {
	if len(t.Hashes) >= maxHashes && hash >= t.Hashes[maxHashes-1] {
		return false
	}
	if i, found := slices.BinarySearch(t.Hashes, hash); !found {
		t.Hashes = slices.Insert(t.Hashes[:min(len(t.Hashes), maxHashes-1)], i, hash)
	}
	return true
}

func mergeHashes(t *pb.Tile, hashes []uint32) {
	for _, hash := range hashes {
		if !addHash(t, hash) {
			return
		}
	}
}

func estimateDistinct(t *pb.Tile) int64 {
	if len(t.Hashes) < maxHashes {
		return int64(len(t.Hashes))
	}
	return int64(min(t.Count, max(maxHashes, (maxHashes-1)<<32/uint64(t.Hashes[maxHashes-1]))))
}

func bucketOf(x float64, coarseness uint32) int64 { return ordered(x) >> (bucketShift + coarseness) }

func addBucket(t *pb.Tile, bucket int64, count uint64) {
	i, found := slices.BinarySearch(t.Buckets, bucket)
	if !found {
		t.Buckets, t.BucketCounts = slices.Insert(t.Buckets, i, bucket), slices.Insert(t.BucketCounts, i, 0)
	}
	for t.BucketCounts[i] += count; len(t.Buckets) > maxBuckets; {
		coarsen(t)
	}
}

func coarsen(t *pb.Tile) {
	buckets, counts := t.Buckets, t.BucketCounts
	t.Buckets, t.BucketCounts, t.Coarseness = nil, nil, t.Coarseness+1
	for i, bucket := range buckets {
		addBucket(t, bucket>>1, counts[i])
	}
}

// estimateRank returns the middle of the bucket with the sample of a rank, which counts from 0.
func estimateRank(t *pb.Tile, shape *pb.Shape, rank uint64) float64 {
	i := 0
	for ; i < len(t.Buckets)-1 && rank >= t.BucketCounts[i]; i++ {
		rank -= t.BucketCounts[i]
	}
	shift := bucketShift + t.Coarseness
	x := unordered(t.Buckets[i]<<shift + 1<<(shift-1))
	if t.Buckets[i] == 0 {
		x = 0
	} else if !shape.Doubles && math.Abs(x) < 64 && t.Coarseness == 0 {
		x = math.Round(x) // such a bucket has only one integer
	}
	return min(max(x, number(shape, t.Min)), number(shape, t.Max))
}

func addFrequent(t *pb.Tile, value int64, text string, count uint64) {
	i, found := slices.BinarySearch(t.TopValues, value)
	if found {
		t.TopCounts[i] += count
		return
	}
	if text != "" || len(t.TopTexts) > 0 {
		t.TopTexts = slices.Insert(append(t.TopTexts, make([]string, len(t.TopValues)-len(t.TopTexts))...), i, text)
	}
	t.TopValues, t.TopCounts = slices.Insert(t.TopValues, i, value), slices.Insert(t.TopCounts, i, count)
	if len(t.TopValues) > 2*keptFrequent {
		dropRare(t, i)
	}
}

// dropRare lowers all counts by that of the first value that is not kept. It spares the value at one index, so that
// the summary is never empty.
func dropRare(t *pb.Tile, spared int) {
	floor := slices.Sorted(slices.Values(t.TopCounts))[len(t.TopCounts)-keptFrequent-1]
	n := 0
	for i, count := range t.TopCounts {
		if count <= floor && i != spared {
			continue
		}
		t.TopValues[n], t.TopCounts[n] = t.TopValues[i], count-min(count, floor)
		if len(t.TopTexts) > 0 {
			t.TopTexts[n] = t.TopTexts[i]
		}
		n++
	}
	t.TopValues, t.TopCounts, t.TopTexts = t.TopValues[:n], t.TopCounts[:n], t.TopTexts[:min(n, len(t.TopTexts))]
}
