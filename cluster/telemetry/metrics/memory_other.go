//go:build !linux

package metrics

import "runtime/metrics"

// residentMemory of this process in bytes, as far as Go knows of it.
func residentMemory() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64() - sample[1].Value.Uint64()
}
