package actors

import "testing"

func TestEquallyLoadedShardsCheckpointAtDifferentMoments(t *testing.T) {
	for _, shards := range []int{4, 16, 256} {
		parts := map[int]bool{}
		for shard := range uint64(shards) {
			s := &Shard{cfg: Config{Shard: shard + 1}}
			parts[(s.stagger(checkpointRecords)-1)*shards/checkpointRecords] = true
		}
		if len(parts) != shards {
			t.Errorf("%d shards use only %d of as many parts of the interval", shards, len(parts))
		}
	}
}
