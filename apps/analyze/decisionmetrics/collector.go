package decisionmetrics

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// readTimeout bounds the delay of a scrape while a shard is unavailable. It then has the series of the last one.
const readTimeout = time.Second

// Collector serves a [Counter]. The outcomes and rules of the active versions are served from 0, because Prometheus
// would miss the first increment of a new series. Those that were removed are forgotten.
type Collector struct {
	*Counter
	Apps *registry.Registry
}

// Describe implements [prometheus.Collector].
func (Collector) Describe(out chan<- *prometheus.Desc) {
	for _, m := range []*metric{appOutcomes, appRules, appDegraded, appLists, appListFaults,
		fraudOutcomes, fraudRules, fraudDegraded, fraudAlerts} {
		out <- m.desc
	}
}

// Collect implements [prometheus.Collector].
func (c Collector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	c.refreshFraud(ctx)
	c.refreshApps(ctx)
	for _, m := range c.metrics() {
		out <- m
	}
}

func (c *Counter) metrics() (all []prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for app, scope := range c.scopes {
		for s, count := range scope.series {
			values := []string{app, s.event, s.name}
			if app == "" {
				values = values[2:]
			}
			m, err := prometheus.NewConstMetric(s.desc, prometheus.CounterValue, float64(count.n), values[:len(s.labels)]...)
			if err == nil { // a kind of the user's may have published invalid text
				all = append(all, m)
			}
		}
	}
	return all
}

// declare replaces the series of the versions before this one.
func (c *Counter) declare(app string, version uint64, all []series) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.scope([]byte(app))
	for _, declared := range all {
		s.add(declared.metric, []byte(declared.event), []byte(declared.name), version, 0)
	}
	maps.DeleteFunc(s.series, func(_ series, c *count) bool { return c.version < version })
	s.declared, s.outdated = &version, false
}

func (c Collector) refreshApps(ctx context.Context) {
	c.mu.Lock()
	known := slices.Collect(maps.Keys(c.scopes)) // before the read, so that a new app is not taken for a deleted one
	c.mu.Unlock()
	index, err := c.Apps.Index(ctx)
	if err != nil {
		return
	}
	c.mu.Lock()
	for _, name := range known {
		if name != "" && spec.Find(index, name) == nil {
			delete(c.scopes, name)
		}
	}
	c.mu.Unlock()
	for _, listing := range index {
		if a, err := c.Apps.Read(ctx, listing.Name); err == nil && a.App != nil {
			c.declare(listing.Name, uint64(a.Active.Number), appSeries(a.Active.Spec))
		}
	}
}

func appSeries(file *appv1.Spec) (all []series) {
	for _, d := range file.Decide {
		declare := func(rule, outcome string) {
			all = append(all, series{appRules, d.Name, rule}, series{appOutcomes, d.Name, outcome})
		}
		declare("", d.Otherwise)
		declare(spec.BlockList, d.Blocked)
		declare(spec.AllowList, d.Allowed)
		for _, r := range d.Rules {
			if !r.Shadow && r.Then != "" {
				declare(r.Name, r.Then)
			}
		}
		all = append(all, series{appDegraded, d.Name, ""})
	}
	for _, r := range file.Rank {
		for _, v := range r.Variants {
			all = append(all, series{appLists, r.Name, v.Name})
		}
		for _, fault := range listFaults {
			all = append(all, series{appListFaults, r.Name, fault})
		}
	}
	return all
}

// refreshFraud reads the policy, which is large with its lists, only once a decision has used an unknown version.
func (c Collector) refreshFraud(ctx context.Context) {
	kind, ok := c.Apps.Grains.Catalog.Kind("granary.policy")
	if !ok {
		return
	}
	all := []series{{metric: fraudDegraded}, {metric: fraudAlerts}, {metric: fraudRules},
		{fraudRules, "", spec.BlockList}, {fraudRules, "", spec.AllowList}}
	for _, name := range fraudOutcomeNames {
		all = append(all, series{fraudOutcomes, "", string(name)})
	}
	c.mu.Lock()
	s := c.scope(nil)
	for _, fixed := range all {
		s.add(fixed.metric, nil, []byte(fixed.name), 0, 0)
	}
	outdated := s.outdated
	c.mu.Unlock()
	if !outdated {
		return
	}
	if active, err := c.readPolicy(ctx, kind); err == nil {
		for _, r := range active.Policy.GetRules() {
			all = append(all, series{fraudRules, "", r.Name})
		}
		c.declare("", active.Version, all)
	}
}

// readPolicy uses the kind's query, which knows the default policy.
func (c Collector) readPolicy(ctx context.Context, kind *grains.Definition) (*fraudv1.ActivePolicy, error) {
	state := &fraudv1.ActivePolicy{}
	query, ok := kind.Query("GetPolicy")
	if err := c.Apps.Grains.Get(ctx, kind.Name+"/fraud", state); err != nil || !ok {
		return state, err
	}
	reply, err := query.Ask(&grains.View{}, state, &fraudv1.GetPolicy{})
	active, _ := reply.(*fraudv1.ActivePolicy)
	return active, err
}
