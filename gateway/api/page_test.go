package api

import (
	"cmp"
	"errors"
	"strings"
	"testing"
)

func TestMerge(t *testing.T) {
	for _, c := range []struct {
		shards string // the items of each; "+" marks a cut, and "!" a failure
		limit  int
		want   string
	}{
		{"", 3, ""},
		{"ad  bc", 4, "abcd"},
		{"ad bc", 3, "abc+"},
		{"ad bc+", 9, "abc+"},
		{"a bc+", 3, "abc+"},
		{"ab cd+", 2, "ab+"},
		{"ab !", 1, "!"},
	} {
		parts := func(yield func(string, error) bool) {
			for part := range strings.SplitSeq(c.shards, " ") {
				if !yield(part, map[string]error{"!": errors.New("!")}[part]) {
					return
				}
			}
		}
		items, more, err := Merge(parts, c.limit, func(part string) ([]byte, bool) {
			part, cut := strings.CutSuffix(part, "+")
			return []byte(part), cut
		}, func(a, b *byte) int { return cmp.Compare(*a, *b) })
		got := string(items)
		if more {
			got += "+"
		}
		if err != nil {
			got += err.Error()
		}
		if got != c.want {
			t.Errorf("%q, limit %d: got %q, want %q", c.shards, c.limit, got, c.want)
		}
	}
}
