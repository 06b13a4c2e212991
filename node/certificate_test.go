package node

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/network/nodetls"
	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/test/testkit"
)

func TestEveryNodeReportsAMembersExpiredCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	err := certs.Init(dir, nil, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	store, err := nodetls.Open(dir, nodetls.Allow, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	c := newAppCluster(t, 3)
	c.kill(2)
	tune := c.tune
	c.tune = func(o *ProcessOptions) {
		tune(o)
		o.Cluster.TLS = store
	}
	c.start(2)
	for _, p := range c.procs {
		testkit.Eventually(t, "the status has the certificate", func() bool {
			view := p.node.admin.View()
			h := view.Health()
			return h.Degraded && h.Survives == 0 && strings.Contains(h.Sentence, "has an expired certificate")
		})
	}
}
