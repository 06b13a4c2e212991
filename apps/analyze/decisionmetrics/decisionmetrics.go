// Package decisionmetrics counts the decisions of apps and of the fraud kinds for Prometheus. It reads them from
// committed records, so the count does not depend on who sent an event, or on whether the response arrived.
package decisionmetrics

import (
	"bytes"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
)

type metric struct {
	desc   *prometheus.Desc
	labels []string
}

func newMetric(name, help string, labels ...string) *metric {
	return &metric{prometheus.NewDesc("granary_"+name+"_total", help, labels, nil), labels}
}

var (
	appOutcomes = newMetric("app_decisions", "Decisions of apps, by outcome.", "app", "event", "outcome")
	appRules    = newMetric("app_rule_decisions", "Decisions of apps, by the rule or list that decided.",
		"app", "event", "rule")
	appDegraded = newMetric("app_degraded_decisions", "Decisions of apps that could not read an input in time.",
		"app", "event")
	appLists      = newMetric("app_rankings", "Lists that apps have ranked, by variant.", "app", "event", "variant")
	appListFaults = newMetric("app_ranking_faults", "Ranked lists that lacked a model, an input or a value.",
		"app", "event", "fault")
	fraudOutcomes = newMetric("fraud_decisions", "Decisions on Authorize events, by outcome.", "outcome")
	fraudRules    = newMetric("fraud_rule_decisions", "Decisions on Authorize events, by the rule or list that decided.",
		"rule")
	fraudDegraded = newMetric("fraud_degraded_decisions",
		"Decisions on Authorize events that could not read an input in time.")
	fraudAlerts = newMetric("fraud_alerts", "Charges that would not have been approved.")
)

type series struct {
	*metric
	event, name string
}

type count struct {
	n uint64
	// version is the latest one of the app or policy that has the series.
	version uint64
}

// scope has the series of one app, or of the fraud kinds.
type scope struct {
	series map[series]*count
	// declared is the version whose series are known. outdated is set until that has caught up with the decisions.
	declared *uint64
	outdated bool
}

func (s *scope) add(m *metric, event, name []byte, version, n uint64) {
	c := s.series[series{m, string(event), string(name)}]
	if c == nil {
		c = &count{}
		s.series[series{m, string(event), string(name)}] = c
	}
	c.n, c.version = c.n+n, max(c.version, version)
}

// Counter has the counts of one node. Its zero value is ready, and it is safe for concurrent use.
type Counter struct {
	mu     sync.Mutex
	scopes map[string]*scope
	shares map[string]*share
	checks int
}

// scope takes the name of an app, or nil for the fraud kinds.
func (c *Counter) scope(name []byte) *scope {
	s := c.scopes[string(name)]
	if s == nil {
		if s = (&scope{series: map[series]*count{}}); c.scopes == nil {
			c.scopes = map[string]*scope{}
		}
		c.scopes[string(name)] = s
	}
	return s
}

// Observe counts the decisions and ranked lists of a committed record.
func (c *Counter) Observe(r *entry.Record) {
	for i := range r.Effects {
		switch e := &r.Effects[i]; {
		case e.Event == "granary.entity.v1.ListCount" && r.Kind == app.EntityKind:
			c.countList(e)
		case e.Stream == "":
		case e.Stream == app.DecisionStream && r.Kind == app.EntityKind:
			c.count(appDecision(r, e), appOutcomes, appRules, appDegraded)
		case e.Stream == "fraud.decisions" && e.Event == "granary.account.v1.Decided":
			c.count(fraudDecision(e.Payload), fraudOutcomes, fraudRules, fraudDegraded)
		case e.Stream == "fraud.alerts":
			c.mu.Lock()
			c.scope(nil).add(fraudAlerts, nil, nil, 0, 1)
			c.mu.Unlock()
		}
	}
}

// listFaults are the fields of a granary.entity.v1.ListCount, from number 8 on.
var listFaults = []string{"fallback", "degraded", "failed"}

// countList reads the ListCount that the owner of a list sends to a tally.
func (c *Counter) countList(e *entry.Effect) {
	name, _, _ := bytes.Cut(e.Key, []byte("/"))
	f := fieldsOf(e.Payload)
	event, variant, version := f[1].bytes, f[3].bytes, f[5].varint
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.scope(name)
	s.add(appLists, event, variant, version, 1)
	for i, fault := range listFaults {
		s.add(appListFaults, event, []byte(fault), version, f[8+i].varint)
	}
}

func (c *Counter) count(d decision, outcomes, rules, degraded *metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.countShare(d)
	s := c.scope(d.app)
	s.outdated = s.outdated || s.declared == nil || d.version > *s.declared
	s.add(outcomes, d.event, d.outcome, d.version, 1)
	s.add(rules, d.event, d.rule, d.version, 1)
	if d.degraded {
		s.add(degraded, d.event, nil, d.version, 1)
	}
}
