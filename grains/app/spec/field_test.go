package spec

import (
	"slices"
	"testing"
)

// FuzzSplitPath checks that the canonical form of a path has the same steps.
func FuzzSplitPath(f *testing.F) {
	for _, path := range []string{"a", "items.0.sku", `a\.b.c\\.\[d]`, "$", `\$.a`, "$.a", "a..b", `a\`, "a[0]", `\é`} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		steps, err := splitPath(path)
		if err != nil {
			return
		}
		again, err := splitPath(JoinPath(steps))
		if err != nil || !slices.Equal(again, steps) {
			t.Errorf("%q has the steps %q, but %q has %q: %v", path, steps, JoinPath(steps), again, err)
		}
	})
}

// FuzzJoinPath checks that a path can name any members within the limits.
func FuzzJoinPath(f *testing.F) {
	f.Add("a.b", `[\`)
	f.Add("$", "a")
	f.Add("a", "$")
	f.Fuzz(func(t *testing.T, outer, inner string) {
		for _, steps := range [][]string{{outer}, {outer, inner}} {
			path := JoinPath(steps)
			if slices.Contains(steps, "") || len(path) > MaxPathBytes {
				continue
			}
			got, err := splitPath(path)
			if err != nil || !slices.Equal(got, steps) {
				t.Errorf("%q is written %q, which has the steps %q: %v", steps, path, got, err)
			}
		}
	})
}
