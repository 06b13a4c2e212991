package bloom

import (
	"slices"
	"testing"
)

func TestFilterKeepsTheLowBitsOfXXH64(t *testing.T) {
	var f Filter
	if f.MayHave("a") {
		t.Error("an empty filter has a key")
	}
	f.Add("a") // 0xd24ec4f1a98c6e5b
	f.AddHash(1<<24 + 7)
	if !f.MayHave("a") || !f.MayHaveHash(7) || f.MayHave("b") {
		t.Error("the filter does not have exactly the added keys")
	}
	if got := f.Hashes(2); !slices.Equal(got, []uint64{7, 0x8c6e5b}) {
		t.Errorf("got the hashes %x", got)
	}
}
