package sim

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestCrashDoesNotDependOnTheOffset(t *testing.T) {
	record := bytes.Repeat([]byte("record"), 100)
	outcomes := map[string]bool{}
	for seed := range uint64(200) {
		left := func(offset int) string {
			f := &inode{data: append(make([]byte, offset), record...), pending: []pendingWrite{{at: offset, new: record}}}
			return string(f.afterCrash(rand.New(rand.NewPCG(seed, 0)), 0.5)[offset:])
		}
		if outcomes[left(1000)] = true; left(1000) != left(1300) {
			t.Fatalf("seed %d leaves different parts of the record at two offsets", seed)
		}
	}
	if len(outcomes) < 20 {
		t.Errorf("only %d different outcomes", len(outcomes))
	}
}
