package node

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/history/scan"
)

func TestScansAndSealingPayBesideRemoteCalls(t *testing.T) {
	t.Parallel()
	c := newTallies(t, 1)
	n, registry := c.procs[0].node, prometheus.NewRegistry()
	registry.MustRegister(n.engine.Admission)
	paid := func() float64 {
		families, err := registry.Gather()
		c.must(err)
		for _, f := range families {
			if f.GetName() == "granary_admission_cpu_seconds_total" {
				return f.Metric[0].Counter.GetValue()
			}
		}
		return 0
	}
	countPages := func() (pages int) {
		rows := 0
		for page, err := range c.scanner().Pages(t.Context(), scan.Request{Source: scan.Events, Name: "note"}) {
			c.must(err)
			pages, rows = pages+1, rows+len(page.Rows)
		}
		if rows != 4000 {
			t.Fatalf("read %d rows", rows)
		}
		return pages
	}
	c.send(strings.Repeat("x", 100), numberedKeys(4000)...)
	idle := countPages()
	if paid() > 0 {
		t.Error("work paid without calls")
	}
	n.meter.Flow.Observe(time.Now().Add(time.Hour), 2, flow.Report{Calls: true, CallLatency: time.Millisecond})
	if pages := countPages(); pages <= idle {
		t.Errorf("%d pages beside calls, and %d without", pages, idle)
	}
	before := paid()
	c.compact()
	if paid() == before {
		t.Error("sealing did not pay")
	}
	before = paid()
	c.await("a scan pays", func(*Node) bool {
		countPages()
		return paid() > before
	})
}
