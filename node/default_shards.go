package node

import "math/bits"

// Bounds of the number of shards that a new data folder has by default.
const (
	shardsPerCore = 4
	minShards     = 8
	maxShards     = 64
)

// defaultShards is how many shards a new data folder of a node alone has: four for each core, rounded up to a power of
// two, 8 to 64. Fewer would leave cores idle, and each more makes of one batch of events more and smaller entries, parts
// and sends (docs/adr/0017).
func defaultShards(cores int) int {
	n := max(cores, 1) * shardsPerCore
	return min(max(1<<bits.Len(uint(n-1)), minShards), maxShards)
}
