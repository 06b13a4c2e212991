//go:build compat

package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/testkit"
)

// An upgraded leader cannot seal until the cluster version is active. It must say so, and stay healthy.
func TestPausedSealingIsReported(t *testing.T) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		if !old.seals() || old.segmentFormat() == current.segmentFormat() {
			t.Skip("the upgrade does not pause sealing")
		}
		c := startCluster(t, old, 3)
		upgraded, other := c.nodes[0], c.nodes[1]
		c.replace(upgraded, current)
		status := run(t, "", old.binary, "storage", "status", "--target", other.API)
		must(t, expect(strings.Count(status, "not sealing until cluster version") == 1, "storage status: %s", status))
		_, err := output("", current.binary, "storage", "compact", "--wait", "--target", upgraded.API)
		must(t, expect(strings.Contains(fmt.Sprint(err), "upgrade every node first"), "storage compact: %v", err))
		testkit.SucceedsSoon(c.t, func() error {
			pending := fmt.Sprint(c.retry(other, "StorageService/CompactStorage", object{})["pending"])
			return expect(strings.Contains(pending, "cannot compact before cluster version"), "pending: %s", pending)
		})
		c.awaitHealthy()
	})
}
