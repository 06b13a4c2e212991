package commands

import (
	"strings"
	"testing"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestStatusShowsWarningsWithRemedies(t *testing.T) {
	s := &granaryv1.StatusResponse{Warnings: []*granaryv1.Warning{
		{Condition: "thrashing", NodeId: 2, Message: "node 2 is thrashing", Remedy: "add nodes"}}}
	for f, want := range map[format]string{
		formatTable: "warning node 2 is thrashing remedy add nodes",
		formatJSON:  `"condition": "thrashing", "nodeId": 2, "message": "node 2 is thrashing", "remedy": "add nodes"`,
	} {
		var out strings.Builder
		a := &app{Environment: Environment{Out: &out}, format: f}
		if err := a.showStatus(s); err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("got %v:\n%s", err, &out)
		}
	}
}
