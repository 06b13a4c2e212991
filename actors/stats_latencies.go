package actors

import "math/bits"

// LatencyBuckets is how many buckets there are: two for each doubling from 64 µs on, up to half a minute.
const LatencyBuckets = 38

// Latencies count times in buckets, so that they can be added up and fade.
type Latencies struct {
	// Buckets by [LatencyBound]; what is beyond the last is in it.
	Buckets [LatencyBuckets]uint64
	// Sum of all in microseconds.
	Sum uint64
}

// LatencyBound is up to which time (µs) a bucket counts. The first one counts from 0.
func LatencyBound(bucket int) int64 {
	low := int64(64) << (bucket / 2) // where its doubling begins
	return low + low/2*int64(bucket%2+1)
}

// Take counts a time in microseconds. What is negative, because a clock was set, counts as 0.
func (l *Latencies) Take(us int64) {
	us = max(us, 0)
	l.Sum += uint64(us)
	bucket := 0
	if n := bits.Len64(uint64(us)); n > 6 {
		bucket = min(2*(n-7)+int(us>>(n-2)&1), LatencyBuckets-1)
	}
	l.Buckets[bucket]++
}

// Add adds what another one counted.
func (l *Latencies) Add(o *Latencies) {
	for i, n := range o.Buckets {
		l.Buckets[i] += n
	}
	l.Sum += o.Sum
}
