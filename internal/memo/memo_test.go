package memo

import (
	"fmt"
	"testing"
)

func TestTableComputesOnceUntilItIsFull(t *testing.T) {
	calls := map[string]int{}
	table := New(func(key string) string {
		calls[key]++
		return key + "!"
	})
	var key []byte
	get := func(n int) {
		key = fmt.Append(key[:0], n)
		if got := table.Get(key); got != string(key)+"!" {
			t.Fatalf("got %q for %s", got, key)
		}
	}
	for n := range maxResults + 1 {
		get(n)
		get(0)
	}
	if calls["0"] != 2 {
		t.Errorf("%d calls for one key, want one before and one after the table was full", calls["0"])
	}
}
