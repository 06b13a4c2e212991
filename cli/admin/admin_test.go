package admin

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestStatusShowsWarningsWithRemedies(t *testing.T) {
	s := &granaryv1.StatusResponse{Warnings: []*granaryv1.Warning{
		{Condition: "thrashing", NodeId: 2, Message: "node 2 is thrashing", Remedy: "add nodes"}}}
	for f, want := range map[cli.Format]string{
		cli.FormatTable: "warning node 2 is thrashing remedy add nodes",
		cli.FormatJSON:  `"condition": "thrashing", "nodeId": 2, "message": "node 2 is thrashing", "remedy": "add nodes"`,
	} {
		var out strings.Builder
		a := &cli.App{Out: &out, Format: f}
		if err := showStatus(a, s); err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("got %v:\n%s", err, &out)
		}
	}
}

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
