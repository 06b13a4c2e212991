package integration

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestOneNodeCountsEachDecision(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ApplySource("pay", sample.DecidingApp)
		counted := func(i int) (n float64) {
			registry := prometheus.NewPedanticRegistry()
			registry.MustRegister(c.procs[i].Node().Collector())
			families, err := registry.Gather()
			c.Must(err)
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
				events = append(events, sample.Payment(len(events), fmt.Sprint(len(events)), "s"))
			}
			c.SendPayments("pay", events...)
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
		sendMore()
	})
}
