package sim

import (
	"context"
	"errors"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxWaitAll bounds the sends that wait for all entities, because they poll throughout an outage.
const maxWaitAll = 4

// One send in burstEvery comes with burstSends more, so that several decisions read one entity at once.
const burstEvery, burstSends = 30, 6

// appWorkload sends events and labels to an app, changes its versions and reads its features. It runs if the catalog
// has the kinds of apps.
type appWorkload struct {
	appClients
	ledger
	workers map[backfill.Part]int
	newest  uint32 // version
	// writers counts the operator and the unfinished sends, and waiting those with wait_all.
	writers, waiting int
	drained          bool
	// leaderships is the world's count when the last send ended.
	leaderships int
}

func (w *world) startApps() *appWorkload {
	a := &appWorkload{appClients: appClients{coroutines: coroutines{world: w}}}
	if _, ok := w.catalog.Kind(app.EntityKind); ok && !w.o.Ranking {
		a.hosts, a.workers = map[*node]*appHost{}, map[backfill.Part]int{}
		w.stalled = map[[2]uint64]time.Duration{}
		a.spawn(a.run)
	}
	return a
}

func (a *appWorkload) run() {
	w := a.world
	a.apply(a.firstVersion())
	if !a.faultless() {
		a.startWriter(a.operate)
	}
	a.spawn(a.supervise)
	a.spawn(a.watch)
	for i := 1; w.now < w.o.Virtual; i++ {
		a.startWriter(a.send)
		if i%burstEvery == 0 {
			for range burstSends {
				a.startWriter(a.send)
			}
		}
		if w.chance(0.4) {
			a.startWriter(a.label)
		}
		a.sleep(100 * time.Millisecond)
	}
	a.await(func() bool { return a.writers == 0 })
	a.leaderships = w.leaderships
	for a.load().Pending != nil {
		a.sleep(time.Second)
	}
	a.drained = true
}

func (a *appWorkload) faultless() bool { return *a.world.o.Faults == Faults{} }

func (a *appWorkload) startWriter(write func()) {
	a.writers++
	a.spawn(func() {
		write()
		a.writers--
	})
}

func (a *appWorkload) load() (state *registry.App) {
	a.retry("load", func(h *appHost) (err error) {
		state, err = h.service.Registry.LoadFresh(h.ctx, appName)
		return err
	})
	return state
}

func (a *appWorkload) apply(v appVersion) {
	source := v.source()
	v.applied, v.follows = a.world.now, a.newest
	a.versions = append(a.versions, v)
	a.newest = max(a.newest, a.applySource(v.String(), source))
}

// operate applies versions, often before the last one is active. It also times faults to hit their backfills.
func (a *appWorkload) operate() {
	w := a.world
	for a.sleep(time.Second); w.now < w.o.Virtual; a.sleep(7 * time.Second) {
		c := w.cluster
		splits := c != nil && w.chance(0.4)
		if c != nil && !splits && w.chance(0.7) {
			c.hideApp()
		}
		a.apply(a.nextVersion(w.rnd))
		if splits { // the backfill's parts now have their ranges
			c.split()
		}
	}
}

// hideApp cuts one node off from the leader of the app's grain, for long enough that its copy outlives a fence.
func (c *cluster) hideApp() {
	n := c.nodes[c.machine()]
	if n == nil || !n.alive {
		return
	}
	if leader := c.holder(n.replicas.Table().Shard("", app.RegistryKind, appName)); leader != nil && leader.node != n {
		c.sever("cut off from the app", n.id, func(other int) bool { return other == leader.node.id }, app.Fence, 3*app.Fence)
	}
}

// send sends one batch, and gives up after a few attempts.
func (a *appWorkload) send() {
	w := a.world
	req := &appv1.SendEventsRequest{App: appName, WaitAll: a.waiting < maxWaitAll && w.chance(0.7)}
	events := a.newEvents(w.rnd)
	for _, e := range events {
		req.Event, req.Events = eventName(e.kind), append(req.Events, e.json())
		e.leaderships = w.leaderships
	}
	if req.WaitAll {
		a.waiting++
		defer func() { a.waiting-- }()
	}
	send := func(h *appHost) error {
		res, err := h.service.Ingest.Send(h.ctx, req)
		if len(res.GetConflicts()) > 0 {
			return errors.New("a repeated event is reported as a conflict")
		}
		w.report.Faults["repeated event"] += len(res.GetDuplicates())
		if err != nil {
			for _, e := range events {
				e.failed = true
			}
			return err
		}
		return a.noteDecisions(events, res)
	}
	for attempts := 1 + w.rnd.IntN(5); attempts > 0; attempts-- {
		if a.call("send "+describe(events), send) {
			if a.acknowledge(events, req.WaitAll, w.now); !w.chance(0.2) {
				break
			}
		}
		a.sleep(time.Second)
	}
}

// supervise starts workers on random nodes, without regard to those on other nodes.
func (a *appWorkload) supervise() {
	for ; !a.drained; a.sleep(200 * time.Millisecond) {
		a.spawn(func() {
			a.call("parts", func(h *appHost) error {
				parts, err := h.service.Backfills.Parts(h.ctx)
				for _, p := range parts {
					if !h.working[p] && (a.workers[p] == 0 || a.world.chance(0.2)) {
						h.working[p] = true
						a.workers[p]++
						a.spawn(func() { a.work(h, p) })
					}
				}
				return err
			})
		})
	}
}

func (a *appWorkload) work(h *appHost, p backfill.Part) {
	w := a.world
	admit := func(_ context.Context, _ string, updates, _ int) (func(), error) {
		if a.workers[p] > 1 {
			w.count("workers overlap")
		}
		if !w.healed && w.chance(0.05) {
			w.count("worker paused")
			a.sleep(4 * time.Second)
		}
		// A part's last samples are usually few.
		if updates > 0 && !w.healed && h.node.alive && w.chance(1/float64(updates)) {
			w.stallSamples(h.Table(), p)
		}
		return func() {}, nil
	}
	if h.node.alive {
		if a.succeeded(h.node, "backfill "+p.String(), h.service.Backfills.Run(h.ctx, p, admit)); !h.node.alive {
			w.count("crash during a backfill")
		}
	}
	a.workers[p]--
	delete(h.working, p)
}

// stallSamples lets a part's report to the app's grain overtake its samples.
func (w *world) stallSamples(table routing.Table, p backfill.Part) {
	w.count("samples stalled")
	from, until := table.Shard("", app.BackfillKind, p.String()), w.now+w.between(time.Second, 4*time.Second)
	for to := uint64(1); to <= uint64(table.Len()); to++ {
		if to != table.Shard("", app.RegistryKind, appName) {
			w.stalled[[2]uint64{from, to}] = until
		}
	}
}

// watch reads features at random, and all of them as soon as another version is active.
func (a *appWorkload) watch() {
	for checked := uint32(0); !a.drained; a.sleep(100 * time.Millisecond) {
		a.spawn(func() {
			a.call("watch", func(h *appHost) error {
				load := h.service.Registry.LoadFresh
				if a.world.chance(0.3) {
					load = h.service.Registry.Load
				}
				state, err := load(h.ctx, appName)
				if err != nil {
					return err
				}
				all := state.Active.Number > checked
				checked = max(checked, state.Active.Number)
				for _, e := range state.Active.Entities {
					for _, key := range a.keys(e.Name) {
						if all || a.world.chance(0.03) {
							a.spawn(func() { a.succeeded(h.node, "read "+e.Name+" "+key, a.read(h, e.Name, key)) })
						}
					}
				}
				return nil
			})
		})
	}
}

// read checks the features of one key.
func (a *appWorkload) read(h *appHost, entity, key string) error {
	if !h.node.alive {
		return answer.Stopping()
	}
	start := a.world.now
	res, err := h.service.Reads.Features(h.ctx,
		&appv1.GetFeaturesRequest{App: appName, Entity: entity, Keys: []string{key}})
	if err != nil && answer.Of(err).Reason == registry.UnknownEntity && !a.final {
		return nil // a newer version has removed it
	} else if err != nil {
		return err
	}
	return a.checkRead(entity, key, res, start)
}

// drain waits for the last sends and backfills.
func (a *appWorkload) drain() bool {
	return a.join("a send or a backfill has not ended")
}

// verify reads every feature of every key, once nothing is on its way.
func (a *appWorkload) verify() bool {
	if a.hosts == nil {
		return true
	}
	if a.final = true; !a.checkDecisions() {
		return false
	}
	a.spawn(func() {
		for _, e := range a.load().Active.Entities {
			for _, key := range a.keys(e.Name) {
				a.retry("final read of "+e.Name+" "+key, func(h *appHost) error { return a.read(h, e.Name, key) })
			}
		}
	})
	a.world.countBackfillCases()
	return a.join("the features cannot be read") && a.world.settle()
}
