package node

import "testing"

// TestDefaultShards: a power of two, and bounded, whatever the machine.
func TestDefaultShards(t *testing.T) {
	for cores, want := range map[int]int{-1: 8, 0: 8, 1: 8, 2: 8, 3: 16, 4: 16, 6: 32, 8: 32, 12: 64, 16: 64, 192: 64} {
		if got := defaultShards(cores); got != want {
			t.Errorf("%d cores: %d shards, want %d", cores, got, want)
		}
	}
}
