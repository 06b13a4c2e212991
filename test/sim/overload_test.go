package sim

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/flow"
)

// TestFloodHasAPlateau offers four times the capacity, and then half of it.
func TestFloodHasAPlateau(t *testing.T) {
	const seconds = 3
	runCheckout(t, func(c *checkout) {
		flood := &callers{load: 4}
		turns := c.offer(seconds*time.Second, flood)
		useful := float64(flood.complete) * c.turnsPerPayment
		t.Logf("%+v; %d turns, %.0f useful; at most %d running", *flood, turns, useful, c.mostRunning)
		if useful < 0.9*float64(turns) {
			t.Errorf("only %.0f of %d turns were for complete decisions", useful, turns)
		}
		if flood.complete < 0.8*checkoutCapacity*seconds {
			t.Errorf("%d decisions were complete, of a capacity of %d", flood.complete, checkoutCapacity*seconds)
		}
		if most := 2 * len(c.world.nodes) * flow.MinCallers; c.mostRunning > most {
			t.Errorf("%d payments ran at once, want at most %d", c.mostRunning, most)
		}
		if flood.refused < flood.offered/2 || flood.refusedDevice > 0 {
			t.Errorf("want most calls refused, and none for its device: %+v", *flood)
		}
		after := &callers{load: 0.5}
		c.offer(time.Second, after)
		if after.complete != after.offered {
			t.Errorf("after the flood: %+v", *after)
		}
	})
}

// TestAttackHarmsNoCustomer tries new cards from one device at one and a half times the capacity.
func TestAttackHarmsNoCustomer(t *testing.T) {
	runCheckout(t, func(c *checkout) {
		customers, bot := &callers{load: 0.25}, &callers{load: 1.5, device: "bot"}
		c.offer(time.Second, customers, bot)
		c.offer(3*time.Second, customers, bot)
		t.Logf("customers: %+v; bot: %+v", *customers, *bot)
		if customers.complete != customers.offered || customers.approved != customers.offered {
			t.Errorf("want every customer approved in time: %+v", *customers)
		}
		if bot.refused < bot.offered/4 || bot.refusedDevice != bot.refused {
			t.Errorf("want many attacks refused, and each for its device: %+v", *bot)
		}
		if bot.approved != allowedTries {
			t.Errorf("%d attacks were approved, and the rule allows %d", bot.approved, allowedTries)
		}
	})
}
