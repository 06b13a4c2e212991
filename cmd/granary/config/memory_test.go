package config

import "testing"

func TestMemoryFollowsTheMachine(t *testing.T) {
	for _, test := range []struct {
		set                   Config
		memory, budget, limit int64 // MiB
	}{
		{Config{}, 24 << 10, 6144, 13952},
		{Config{NodesPerHost: 3}, 24 << 10, 2048, 4736},
		{Config{}, 1536, 384, 1216},
		{Config{}, 1024, 236, 921},
		{Config{}, 256, 32, 512},
		{Config{}, 0, 1024, 2496},
		{Config{Storage: Storage{CacheSize: 6 << 30}}, 8 << 10, 550, 7372},
		{Config{MemoryBudget: 100 << 20}, 24 << 10, 100, 1864},
	} {
		c := test.set.ForMachine(2, uint64(test.memory)<<20)
		if budget, limit := c.MemoryBudget>>20, c.MemoryLimit()>>20; budget != test.budget || limit != test.limit {
			t.Errorf("%d MiB: budget %d and limit %d, want %d and %d", test.memory, budget, limit, test.budget, test.limit)
		}
	}
}
