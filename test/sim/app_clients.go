package sim

import (
	"context"
	"time"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// appClients call the app service of random nodes.
type appClients struct {
	coroutines
	hosts map[*node]*appHost
}

// appHost runs the app service for one life of a node.
type appHost struct {
	brokerHost
	service *apps.Services
	ctx     context.Context //nolint:containedctx // ends with the life
	cancel  context.CancelFunc
	working map[backfill.Part]bool
}

// Now implements [shardcall.Clock]. Like the monotonic clock, it does not jump.
func (h *appHost) Now() time.Time { return h.node.world.clock() }

// Wait implements [shardcall.Clock].
func (h *appHost) Wait(ctx context.Context, c <-chan struct{}, timeout time.Duration) bool {
	received := h.brokerHost.Wait(ctx, c, timeout)
	if !h.node.alive {
		h.cancel()
	}
	return received
}

// call runs f on a random node. It reports whether f succeeded and its response arrived.
func (a *appClients) call(what string, f func(*appHost) error) bool {
	n := a.world.gateway(0, true)
	if !n.serves() {
		return false
	}
	return a.succeeded(n, what, f(a.host(n))) && (a.world.healed || !a.world.chance(0.02))
}

func (a *appClients) host(n *node) *appHost {
	if a.hosts[n] == nil {
		h := &appHost{brokerHost: brokerHost{n.requests, n, &a.coroutines}, working: map[backfill.Part]bool{}}
		h.ctx, h.cancel = context.WithCancel(context.Background())
		h.service = apps.New(a.world.catalog, h, h)
		h.service.Registry.Now, a.hosts[n] = h.brokerHost.Now, h
	}
	return a.hosts[n]
}

// succeeded fails the run for an error that neither a fault nor a change of version explains.
func (a *appClients) succeeded(n *node, what string, err error) bool {
	w := a.world
	w.trace("n%d %s: %v", n.self, what, err)
	if err == nil || !n.alive {
		return n.alive
	}
	r := answer.Of(err)
	if r.RetryAfter == 0 && r.Reason != answer.UnknownEvent && !w.storage.explains(err.Error()) {
		w.fail("%s failed: %v", what, err)
	}
	return false
}

func (a *appClients) retry(what string, f func(*appHost) error) {
	for !a.call(what, f) {
		a.sleep(200 * time.Millisecond)
	}
}

// applySource returns the newest version that an attempt has reported.
func (a *appClients) applySource(what, source string) (version uint32) {
	a.retry("apply "+what, func(h *appHost) error {
		file, err := h.service.Registry.Parse(h.ctx, source, nil, registry.Anyone)
		if err != nil {
			return err
		}
		res, err := h.service.Registry.Apply(h.ctx, file, false, "")
		version = max(version, res.GetVersion())
		return err
	})
	return version
}
