package transport

import (
	"fmt"
	"strings"
	"testing"
)

// Releases up to 0.5.0 send the version that Go recorded for the main module, which may be a user's own.
func TestUnnumberedReleaseIsRefused(t *testing.T) {
	self := Hello{Version: "v0.9.0"}
	for _, old := range []string{"", "(devel)", "v0.0.0-20261231070940-ce6b81bd9b8f+dirty", "v0.9.0"} {
		m := self.proto()
		m.Version = old
		got := fmt.Sprint(compare(self, m))
		if !strings.Contains(got, "runs Granary 0.5.0 or earlier") || !strings.Contains(got, "stop all nodes") {
			t.Errorf("%q: got %s", old, got)
		}
	}
}
