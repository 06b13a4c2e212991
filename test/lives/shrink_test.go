package lives_test

import (
	"fmt"
	"slices"
	"strings"
)

// shrink removes ever shorter runs of steps, for as long as the same reader diverges.
func shrink(story []step, d *divergence, try func([]step) *divergence) ([]step, *divergence) {
	story = story[:d.step+1]
	for size := max(1, len(story)/4); size > 0; {
		before := len(story)
		for end := len(story) - 1; end > 0; end = min(end-size, len(story)-1) {
			shorter := withoutSteps(story, max(0, end-size), end)
			found := try(shorter)
			if found != nil && found.reader == d.reader {
				story = shorter[:found.step+1]
				d = found
			}
		}
		if size > 1 || len(story) == before {
			size /= 2
		}
	}
	return story, d
}

func withoutSteps(story []step, from, to int) []step {
	kept := slices.DeleteFunc(slices.Clone(story[from:to]), func(s step) bool { return !s.required })
	return slices.Concat(story[:from], kept, story[to:])
}

func format(story []step) string {
	var b strings.Builder
	for i, s := range story {
		fmt.Fprintf(&b, "%3d. %s\n", i+1, s.text)
	}
	return b.String()
}
