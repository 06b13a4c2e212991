package config

import "testing"

func TestMemoryFollowsTheMachine(t *testing.T) {
	for _, test := range []struct {
		set                   Config
		memory, budget, limit int64 // MiB
	}{
		{Config{}, 24 << 10, 6144, 14016},
		{Config{NodesPerHost: 3}, 24 << 10, 2048, 4800},
		{Config{}, 1536, 384, 1280},
		{Config{}, 1024, 204, 921},
		{Config{}, 256, 32, 576},
		{Config{}, 0, 1024, 2560},
		{Config{Storage: Storage{CacheSize: 6 << 30}}, 8 << 10, 518, 7372},
		{Config{MemoryBudget: 100 << 20}, 24 << 10, 100, 1928},
	} {
		c := test.set.ForMachine(2, uint64(test.memory)<<20)
		if budget, limit := c.MemoryBudget>>20, c.MemoryLimit()>>20; budget != test.budget || limit != test.limit {
			t.Errorf("%d MiB: budget %d and limit %d, want %d and %d", test.memory, budget, limit, test.budget, test.limit)
		}
	}
}
