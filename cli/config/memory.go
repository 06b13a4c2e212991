package config

import "cmp"

const (
	// memoryOverhead is what a node uses beside its grains and the store's cache: 128 MiB for decoded entries and
	// calls in flight, and 64 MiB for the states that queries cache.
	memoryOverhead = (128 + 64) << 20
	// minAutoBudget applies to nodes so small that the cache alone nearly fills them.
	minAutoBudget = 32 << 20
	// unknownMemory is assumed where the system does not report its memory.
	unknownMemory = 4 << 30
	// minCacheSize leaves room for blocks beside two memtables.
	minCacheSize     = 192 << 20
	minAutoCacheSize = 320 << 20
)

// ForMachine fills in the automatic sizes, given the CPUs and the bytes of memory (0 if unknown) of the machine or
// container.
func (c Config) ForMachine(cpus int, memory uint64) Config {
	share := cmp.Or(memory, unknownMemory) / uint64(max(c.NodesPerHost, 1))
	c.Storage = c.Storage.ForMachine(cpus, share)
	// A large node leaves much to the page cache. A small one stays a tenth below its limit.
	fits := (int64(share/10*9) - c.Storage.CacheSize - memoryOverhead) / 2
	c.MemoryBudget = cmp.Or(c.MemoryBudget, max(min(int64(share/4), fits), minAutoBudget))
	return c
}

// MemoryLimit is the memory that the process should stay within, after [Config.ForMachine]. The budget counts twice, to
// leave the GC as much room as the grains take.
func (c Config) MemoryLimit() int64 {
	return 2*c.MemoryBudget + c.Storage.CacheSize + memoryOverhead
}

// ForMachine fills in the zero values, given the available CPUs and bytes of memory (0 if unknown).
func (s Storage) ForMachine(cpus int, memory uint64) Storage {
	return Storage{
		CacheSize:      cmp.Or(s.CacheSize, max(int64(memory/16), minAutoCacheSize)),
		MaxCompactions: cmp.Or(s.MaxCompactions, min(max(cpus/2, 1), 8)),
	}
}
