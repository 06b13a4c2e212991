package actors

import "testing"

func TestEquallyLoadedShardsCheckpointAtDifferentMoments(t *testing.T) {
	for _, shards := range []int{4, 16, 256} {
		parts := map[int]bool{}
		for shard := range uint64(shards) {
			s := &checkpoints{core: &core{cfg: Config{Shard: shard + 1}}}
			parts[(s.stagger(checkpointRecords)-1)*shards/checkpointRecords] = true
			s.Stats.Checkpoints++
			if later := s.stagger(checkpointRecords); later != checkpointRecords {
				t.Errorf("shard %d also shortens its second interval, to %d", shard+1, later)
			}
		}
		if len(parts) != shards {
			t.Errorf("%d shards use only %d of as many parts of the interval", shards, len(parts))
		}
	}
}
