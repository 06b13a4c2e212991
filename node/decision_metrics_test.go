package node

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/test/testkit"
)

func TestOneNodeCountsEachDecision(t *testing.T) {
	c := newAppCluster(t, 3, nil)
	c.applySource("pay", decidingSource)
	counted := func(i int) (n float64) {
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(c.procs[i].node.Collector())
		families, err := registry.Gather()
		c.must(err)
		for _, f := range families {
			for _, m := range f.Metric {
				if f.GetName() == "granary_app_decisions_total" {
					n += m.Counter.GetValue()
				}
			}
		}
		return n
	}
	var events []string
	var beforeKill float64
	// Each round repeats the events of the earlier ones.
	sendMore := func() {
		for range 20 {
			events = append(events, appPayment(len(events), fmt.Sprint(len(events)), "s"))
		}
		c.send("pay", events...)
		testkit.SucceedsSoon(t, func() error {
			if sum := beforeKill + counted(0) + counted(1) + counted(2); sum != float64(len(events)) {
				return fmt.Errorf("the nodes counted %v decisions, want %d", sum, len(events))
			}
			return nil
		})
	}
	sendMore()
	leader := c.leader(1)
	beforeKill = counted(leader)
	c.kill(leader)
	c.start(leader)
	c.dial()
	sendMore()
}
