package commands

import (
	"strings"
	"testing"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestAbandonmentText(t *testing.T) {
	text := abandonmentText(&granaryv1.AbandonSegmentResponse{
		Segment: &granaryv1.LostSegment{Name: "local/1/3.seg", FirstIndex: 16, LastIndex: 23}, Shards: []uint64{1, 2},
		Kinds: []string{"cart"}, GrainCount: 25, Grains: strings.Fields(strings.Repeat("cart/\x1b[2J ", 25)),
	})
	for _, want := range []string{"shards   1 2\n", "indexes 16 to 23", "streams  none known", "at least 15 more"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
	if strings.Contains(text, "\x1b") || strings.Contains(text, "abandoned the segment") {
		t.Errorf("got %q", text)
	}
}
