package bytecache

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/cespare/xxhash/v2"
)

func numbered(i int) []byte { return []byte(strconv.Itoa(i)) }

func TestMatchesAMap(t *testing.T) {
	var c Cache
	want, random := map[int][]byte{}, rand.New(rand.NewPCG(1, 1))
	for i := range 20_000 {
		if i%2000 == 0 { // every key is used in between
			c.Age()
		}
		switch key, choice := random.IntN(50), random.IntN(100); {
		case choice < 10:
			want[key] = bytes.Repeat([]byte{byte(i)}, random.IntN(2*firstChunk)>>random.IntN(12))
			c.Put(numbered(key), want[key])
		case choice < 12:
			delete(want, key)
			c.Delete(numbered(key))
		default:
			got := c.Get(numbered(key))
			if !bytes.Equal(got, want[key]) || (got == nil) != (want[key] == nil) {
				t.Fatalf("step %d: %d has %v, want %v", i, key, got, want[key])
			}
		}
	}
}

func TestCollisionReturnsNoOtherValue(t *testing.T) {
	var c Cache
	hash := xxhash.Sum64(numbered(1))
	c.Put(numbered(1), []byte("old"))
	c.Age()
	c.Put(numbered(1), []byte("new"))
	c.current.add(hash, numbered(2), 0)
	if got := c.Get(numbered(1)); got != nil {
		t.Errorf("the displaced key has the value %q", got)
	}
}

func TestBusyKeyTakesNoMoreMemory(t *testing.T) {
	var c Cache
	value := make([]byte, 10_000)
	for size := range value {
		c.Put(numbered(1), value[:size])
	}
	if total := c.Size(); total > 10*len(value) {
		t.Errorf("one value of %d bytes takes %d", len(value), total)
	}
}

func TestTrimKeepsUsedKeys(t *testing.T) {
	const limit = 1 << 20
	var c Cache
	c.Put(numbered(0), []byte("idle"))
	c.Put(numbered(1), []byte("used"))
	for i := range 10_000 {
		c.Put(numbered(2+i), make([]byte, 300))
		c.Trim(limit)
		if c.Size() > limit || c.Get(numbered(1)) == nil {
			t.Fatalf("step %d: %d bytes, and the used key has %q", i, c.Size(), c.Get(numbered(1)))
		}
	}
	if c.Get(numbered(0)) != nil {
		t.Error("the idle key has stayed")
	}
}
