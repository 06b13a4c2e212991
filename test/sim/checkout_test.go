package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// checkoutApp approves allowedTries payments of a device.
const checkoutApp = `
app: checkout
events:
  payment:
    fields: {id: string, card: string, device: string}
    id: id
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: 1d}
  device:
    key: device
    features:
      tries: {count: payment, over: 1d}
decide:
  payment:
    entity: card
    rules:
      - {name: testing, when: device.tries >= 5, then: decline}
`

const (
	allowedTries  = 5
	callerTimeout = 500 * time.Millisecond
	// checkoutCapacity is the payments per second that the simulated CPU has time for.
	checkoutCapacity = 1200
)

// checkout sends single payments through the admission of three nodes without faults.
type checkout struct {
	appClients
	// started says for each payment whether it was passed to its owner.
	started []bool
	// running counts the payments that have started and are not committed.
	running, mostRunning int
	turnsPerPayment      float64
}

// callers start payments at a multiple of the capacity, whatever the replies. They do not retry.
type callers struct {
	load float64
	// device is empty for customers, who each have their own.
	device string

	offered, complete, degraded, approved, timedOut, refused int
	// refusedDevice counts the refusals that name the device as the cause.
	refusedDevice int
}

// runCheckout calls the script with an idle cluster, and then checks what is stored.
func runCheckout(t *testing.T, script func(*checkout)) {
	catalog, err := grains.NewCatalog(slices.Concat(binaries()[0].Kinds(), kinds.All())...)
	if err != nil {
		t.Fatal(err)
	}
	s := run{max(1, *seed), 3}
	o := Options{Seed: s.seed, Nodes: s.nodes, Catalog: catalog, Faults: &Faults{}, Timeline: *timeline}
	o.script = func(w *world) {
		c := &checkout{}
		c.coroutines, c.hosts = coroutines{world: w, longestPause: 4 * time.Millisecond}, map[*node]*appHost{}
		defer c.stop()
		c.prepare()
		script(c)
		c.checkStored()
	}
	if err := Run(t, o).Problem(again(t.Name(), s)); err != nil {
		t.Fatal(err)
	}
}

// prepare applies the app, and divides the time of a payment among the turns that it takes at a low load.
func (c *checkout) prepare() {
	w := c.world
	w.healed = true
	c.spawn(func() { c.applySource("checkout", checkoutApp) })
	c.join("the app is not applied")
	w.until(w.now+5*time.Second, never)
	calm := &callers{load: 0.25}
	turns := c.offer(time.Second, calm)
	c.turnsPerPayment = float64(turns) / float64(calm.offered)
	w.cpu.perTurn = time.Duration(float64(time.Second) / checkoutCapacity / c.turnsPerPayment)
}

// offer returns the turns that have run by the time that every call has ended.
func (c *checkout) offer(d time.Duration, all ...*callers) (turns int) {
	w := c.world
	before := w.cpu.turns
	for _, group := range all {
		for range int(group.load * checkoutCapacity * d.Seconds()) {
			group.offered++
			w.after(w.between(0, d), func() { c.spawn(func() { c.pay(group) }) })
		}
	}
	w.until(w.now+d, never)
	c.join("a payment has no answer")
	return w.cpu.turns - before
}

func (c *checkout) pay(group *callers) {
	w, id := c.world, len(c.started)
	c.started = append(c.started, false)
	device := group.device
	if device == "" {
		device = strconv.Itoa(id)
	}
	h := c.host(w.gateway(0, false))
	ctx, cancel := context.WithCancel(h.ctx)
	ticket := &flow.Ticket{Deadline: w.clock().Add(callerTimeout)}
	w.after(callerTimeout, cancel)
	res, err := c.sendEvents(ctx, h, id, ticket, &appv1.SendEventsRequest{App: "checkout", Event: "payment",
		Events: []string{fmt.Sprintf(`{"id":"%d","card":"%d","device":%q}`, id, id, device)}})
	if err == nil && res.Decisions[0].Outcome == "approve" {
		group.approved++
	}
	switch {
	case ctx.Err() != nil:
		group.timedOut++
	case errors.Is(err, errRefused):
		group.refused++
		if key := ticket.Refusal.Key; key != nil && key.Name == "device" {
			group.refusedDevice++
		}
	case err != nil:
		w.fail("payment %d: %v", id, err)
	case len(res.Decisions[0].Unavailable) > 0:
		group.degraded++
	default:
		group.complete++
	}
}

var errRefused = errors.New("the ticket has a refusal")

// sendEvents takes the steps of the gateway's SendEvents. The simulated clock ignores ctx, so the ticket is held until
// the owner has answered, as it is there.
func (c *checkout) sendEvents(ctx context.Context, h *appHost, id int, t *flow.Ticket, req *appv1.SendEventsRequest,
) (*appv1.SendEventsResponse, error) {
	w, controller := c.world, h.node.flow
	t.Refusal = controller.Shed(w.clock())
	if t.Refusal != nil {
		return nil, errRefused
	}
	batch, err := h.service.Ingest.Prepare(ctx, req)
	if err != nil {
		return nil, err
	}
	decided := false
	t.Keys, t.Grant = batch.Keys(), func() { decided = true }
	if controller.Admit(w.clock(), t) {
		c.await(func() bool { return decided || ctx.Err() != nil })
		if !decided {
			t.Abandon()
			controller.Cancel(w.clock(), t)
			return nil, ctx.Err()
		}
	}
	if t.Refusal != nil {
		return nil, errRefused
	}
	c.started[id] = true
	c.running++
	c.mostRunning = max(c.mostRunning, c.running)
	batch.Start(ctx, h, false)
	batch.AwaitOwners(ctx)
	c.running--
	if ctx.Err() != nil {
		t.Abandon()
	}
	controller.Done(w.clock(), t)
	return batch.Wait(ctx)
}

// checkStored fails unless the journal has exactly the payments that have started.
func (c *checkout) checkStored() {
	stored := make([]bool, len(c.started))
	for _, r := range c.world.journal.records {
		var e pb.Event
		if r.Type == entry.Input && r.Event == app.EventType && e.UnmarshalVT(r.Payload) == nil {
			stored[gjson.Get(e.Json, "id").Int()] = true
		}
	}
	for id := range stored {
		if stored[id] != c.started[id] {
			c.world.fail("payment %d: admitted %t, stored %t", id, c.started[id], stored[id])
			return
		}
	}
}
