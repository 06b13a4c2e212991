package search

import (
	"bytes"
	"slices"
	"testing"
)

func FuzzMatcher(f *testing.F) {
	for offset := range 8 {
		data := append(bytes.Repeat([]byte{'.'}, offset), "user-4711"...)
		for _, needles := range []string{"user-4711", "user-4712", "4711,user-0815", "er-47,x", "r-", "", "user-47111"} {
			f.Add(data, []byte(needles))
		}
	}
	f.Fuzz(func(t *testing.T, data, list []byte) {
		needles := bytes.Split(list, []byte(","))
		want := slices.ContainsFunc(needles, func(n []byte) bool { return len(n) > 0 && bytes.Contains(data, n) })
		if got := newMatcher(needles).matches(data); got != want {
			t.Errorf("%q in %q: got %v", needles, data, got)
		}
	})
}
