package backtest

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestSpillMapKeepsGrowingValuesInBoundedSpace(t *testing.T) {
	const keys, updates, inMemory = 500, 10_000, 5
	m := spillMap[verdict]{query: &Query{CacheBytes: inMemory * entryBytes}, encode: (*verdict).encode,
		decode: decodeVerdict}
	defer m.close()
	want, random := map[string]string{}, rand.New(rand.NewPCG(1, 1))
	for i := range updates {
		key := fmt.Sprint(random.IntN(keys))
		v := m.get(key)
		if v == nil {
			v = &verdict{}
		}
		if v.matched != want[key] {
			t.Fatalf("update %d: got %q, want %q", i, v.matched, want[key])
		}
		v.matched += fmt.Sprintf("%5d", i)
		want[key] = v.matched
		m.put(key, v, 5)
		err := m.trim()
		if err != nil || len(m.cache) > inMemory {
			t.Fatalf("update %d: got %v with %d values in memory", i, err, len(m.cache))
		}
	}
	if live := int64(70*keys + 5*updates); m.disk.space.Used() > 4*live {
		t.Errorf("the file has %d bytes for about %d", m.disk.space.Used(), live)
	}
}
