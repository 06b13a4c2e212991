// Package controller drives packages reconciler and leadership with goroutines and peer calls. On the meta leader it
// also collects reports and runs the planner.
package controller

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/placement/reconciler"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/telemetry/metrics"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// Config has a controller's collaborators.
type Config struct {
	Engine   *engine.Engine
	Network  *peer.Network
	Endpoint *peer.Endpoint
	Versions *versions.Tracker
	Meter    *metrics.Meter
	// Recovery is [leadership.Health.Recovery], and RebalancePause the time between batches of planned transfers.
	Recovery, RebalancePause time.Duration
}

// Controller is the control loop of a cluster member.
type Controller struct {
	Config
	Health leadership.Health
	// Transfers counts the leadership transfers started here.
	Transfers atomic.Uint64
	// Drained is closed when the node holds nothing and should leave.
	Drained chan struct{}

	dir         *directory.Directory
	log         *slog.Logger
	drainOnce   sync.Once
	lastReport  atomic.Value // time.Time
	stopping    atomic.Bool
	rebalancing atomic.Bool
	repairing   atomic.Bool
	unfit       atomic.Bool // for a reason other than its links
}

// New returns a controller that can serve peer calls before it runs.
func New(cfg Config) *Controller {
	return &Controller{Config: cfg, Health: leadership.Health{Recovery: cfg.Recovery}, Drained: make(chan struct{}),
		dir: cfg.Engine.Directory, log: cfg.Engine.Logger}
}

// Run reconciles until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	e := c.Engine
	r := reconciler.New(e.Node, c.dir, &e.Splits, c.RebalancePause)
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.Changed:
		case <-time.After(reconciler.Interval):
		}
		if c.dir.Placement() == nil || c.Network.Left.Load() {
			continue
		}
		stopping := c.Network.Stopping()
		stopping[e.Node] = c.stopping.Load()
		c.execute(ctx, r.Step(reconciler.Input{Now: time.Now(), Replicas: e.Statuses(), Routes: e.Table(),
			Degraded: c.Health.Degraded(), LeadsMeta: e.Meta.Leading(), Rebalancing: c.rebalancing.Load(),
			Stopping: stopping, Segments: e.Archiver}))
	}
}

func (c *Controller) execute(ctx context.Context, fx reconciler.Effects) {
	c.Engine.Deliver(fx.Inputs)
	if fx.Drained {
		c.drainOnce.Do(func() { close(c.Drained) })
	}
	for _, m := range fx.Evacuate {
		c.Engine.Tasks.Go(func(ctx context.Context) { c.evacuate(ctx, m) })
	}
	if len(fx.Rebalance) > 0 {
		c.rebalancing.Store(true)
		c.Engine.Tasks.Go(func(ctx context.Context) {
			defer c.rebalancing.Store(false)
			c.TransferAll(ctx, fx.Rebalance, prepareTimeout, func(m leadership.Move, ready bool) bool {
				return ready && reconciler.StillDesired(c.dir, m)
			})
		})
	}
	if fx.EndSplit != nil {
		c.endSplit(ctx, fx.EndSplit)
	}
	if fx.Report != nil {
		if err := c.report(ctx, fx.Report); err != nil {
			c.log.Debug("cannot report to the meta group leader", "error", err)
		} else {
			c.lastReport.Store(time.Now())
		}
		c.dir.SampleLoad()
		// On a slow disk, the plan's commits would hold up the remaining evacuations.
		if c.Engine.Meta.Leading() && len(fx.Evacuate) == 0 {
			c.plan(ctx, fx.Plan)
		}
	}
}

func (c *Controller) endSplit(ctx context.Context, cmd *metav1.Command) {
	ctx, cancel := context.WithTimeout(ctx, directory.ReportInterval)
	defer cancel()
	if end, err := cmd.GetEndSplit(), c.Network.Try(ctx, cmd); err != nil {
		c.log.Debug("split not yet recorded by the meta group", "new", end.Shard, "error", err)
	} else {
		c.log.Info("shard split committed", "new", end.Shard, "index", end.Index)
	}
}

// report adds measurements to a report and sends it to the meta leader.
func (c *Controller) report(ctx context.Context, r *peerv1.ReportRequest) error {
	c.Meter.Annotate(r)
	r.Supported = c.Versions.Report()
	for _, s := range r.Shards {
		for _, p := range s.Replicas {
			progress := c.Endpoint.SnapshotProgress(s.Shard, p.Replica)
			p.ImageBytes, p.ImageTotal = progress.Sent, progress.Total
		}
	}
	leader, known := c.dir.Leader(persistence.MetaShard)
	if leader == c.Engine.Node {
		c.collect(c.Network.Self(), r)
		return nil
	}
	addr, ok := c.Network.Address(leader)
	if !known || !ok {
		return peer.ErrNoMetaLeader
	}
	ctx, cancel := context.WithTimeout(ctx, directory.ReportInterval)
	defer cancel()
	response, err := c.Network.Links.Report(ctx, addr, r)
	if err == nil {
		c.dir.Merge(response)
	}
	return err
}

// LastReport returns when the meta leader last accepted a report of this node.
func (c *Controller) LastReport() time.Time {
	at, _ := c.lastReport.Load().(time.Time)
	return at
}

// Report implements [transport.Control].
func (c *Controller) Report(_ context.Context, from transport.Hello, r *peerv1.ReportRequest,
) (*peerv1.ReportResponse, error) {
	if !c.Engine.Meta.Leading() {
		return nil, placement.ErrNotLeading
	}
	return c.collect(from, r), nil
}

func (c *Controller) collect(from transport.Hello, r *peerv1.ReportRequest) *peerv1.ReportResponse {
	c.Versions.Record(from, placement.VersionsOf(r.GetSupported()))
	return c.dir.Collect(from.Node, r)
}

// plan makes the meta leader's decisions. One that fails is made again from newer reports.
func (c *Controller) plan(ctx context.Context, reportsCurrent bool) {
	if cmd := c.Versions.Activation(); cmd != nil {
		c.decide(ctx, cmd)
	}
	view := c.Network.PlannerInput()
	if t := view.Table; t.BootstrapVoters > 0 && placement.Bootstrapped(t, view.Reports) {
		c.decide(ctx, &metav1.Command{What: &metav1.Command_EndBootstrap{EndBootstrap: &metav1.EndBootstrap{}},
			Why: fmt.Sprintf("bootstrap complete: every shard has %d voters", t.BootstrapVoters)})
	}
	if !reportsCurrent {
		return
	}
	for _, d := range placement.Plan(view, placement.Config{}) {
		if !c.decide(ctx, d.Command(nil)) {
			return
		}
	}
}

func (c *Controller) decide(ctx context.Context, cmd *metav1.Command) bool {
	c.log.Info("desired placement changed", "why", cmd.Why)
	err := c.Network.Try(ctx, cmd)
	if err != nil {
		c.log.Debug("placement decision was not applied", "why", cmd.Why, "error", err)
	}
	return err == nil
}
