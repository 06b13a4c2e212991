// Package monitor reports the statistics, faults and held trainings of apps, and lets an operator accept a training.
package monitor

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/retrain"
	"github.com/granary-dev/granary/apps/write/actorcall"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/apps/write/timers"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	faultInterval = 5 * time.Second
	// maxFaultSeries bounds the metrics and problems of one app.
	maxFaultSeries = 100

	modelHeld = "app_model_held"
)

var (
	faultLabels    = []string{"app", "event", "fault", "name"}
	faultRatioDesc = prometheus.NewDesc("granary_app_fault_ratio",
		"Share of an app's recent events, on all nodes, that were refused, lacked a field or failed a rule.",
		faultLabels, nil)
	faultRaisedDesc = prometheus.NewDesc("granary_app_fault_raised",
		"1 if that share is far above the usual one.", faultLabels, nil)

	faultTexts = map[appv1.Fault]struct{ label, condition, remedy string }{
		appv1.Fault_FAULT_REFUSED: {"refused", "app_events_refused",
			"read the error that the producer gets, or the subscription's dead letters"},
		appv1.Fault_FAULT_MISSING_FIELD: {"missing_field", "app_field_missing",
			"check whether a producer has renamed the member; from can list both names"},
		appv1.Fault_FAULT_FAILED_RULE: {"failed_rule", "app_rule_failing",
			"a failed rule does not match; find its null or cut input with granary app explain"},
	}
)

// Service reads from the tallies, models and trainers of apps.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
	Retrain *retrain.Service
	Timers  *timers.Service
	Actors  *actorcall.Service
}

// FaultMonitor reports a node's counts of faults. For the apps that the node is responsible for, it also exports the
// cluster's shares, and reports the raised ones and the held trainings as problems.
type FaultMonitor struct {
	Service *Service
	// Selects returns whether this node is responsible for an app.
	Selects  func(name string) bool
	Problems *problem.Board

	mu     sync.Mutex
	latest map[string]appHealth
}

type appHealth struct {
	faults []*appv1.FaultStats
	models []*appv1.ModelHistory
	// pending has what keeps a version from becoming active, if anything.
	pending retrain.Status
	// unrepaired has the features that the rebuild after a recovery has left as they were.
	unrepaired []string
	actors     actorHealth
	timers     timerHealth
}

// Run returns when ctx has ended.
func (m *FaultMonitor) Run(ctx context.Context) {
	for {
		m.Service.Grains.Clock.Wait(ctx, nil, faultInterval)
		if ctx.Err() != nil {
			return
		}
		m.Service.ReportFaults(ctx)
		m.Check(ctx)
	}
}

// Check reads the shares. An app whose shard is unavailable keeps its last ones. Calls must not overlap.
func (m *FaultMonitor) Check(ctx context.Context) {
	index, err := m.Service.Apps.LoadIndex(ctx)
	if err != nil {
		return
	}
	next := map[string]appHealth{}
	for _, listing := range index {
		if listing.Deleting || !m.Selects(listing.Name) {
			continue
		}
		found, err := m.read(ctx, listing.Name)
		if err == nil || answer.Of(err).Reason != answer.UnknownApp {
			found.timers = m.Service.readTimers(ctx, listing.Name, found.timers)
			next[listing.Name] = found
		}
	}
	raised := problemsOf(next)
	for key := range problemsOf(m.latest) {
		_, lasts := raised[key]
		if !lasts {
			m.Problems.Clear(key.condition, key.subject)
		}
	}
	for _, p := range raised {
		m.Problems.Set(p)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = next
}

// read returns the previous results for what it cannot read.
func (m *FaultMonitor) read(ctx context.Context, name string) (appHealth, error) {
	ctx, cancel := context.WithTimeout(ctx, faultTimeout)
	defer cancel()
	health := m.latest[name]
	a, err := m.Service.Apps.Load(ctx, name)
	if err != nil {
		return health, err
	}
	health.unrepaired = nil
	if a.State.Recovered {
		health.unrepaired = registrykind.NotRebuilt(a.State)
	}
	health.actors = m.Service.readActors(ctx, name, a, health.actors)
	state := &pb.Faults{}
	err = m.Service.startFaults(name, state)(ctx)
	if err != nil {
		return health, err
	}
	faults := stats.Faults(a.App, state, m.Service.Apps.Now())
	health.faults = faults[:min(len(faults), maxFaultSeries)]
	models, err := m.Service.modelHistories(ctx, a.Active)
	if err != nil {
		return health, err
	}
	health.models = models
	pending, err := m.Service.Retrain.Status(ctx, a)
	if err == nil {
		health.pending = pending
	}
	return health, err
}

const notRebuilt = "app_not_rebuilt"

type problemKey struct{ condition, subject string }

func problemsOf(byApp map[string]appHealth) map[problemKey]problem.Problem {
	problems := map[problemKey]problem.Problem{}
	for name, health := range byApp {
		for _, p := range slices.Concat(health.actors.problems, health.timers.problems) {
			problems[problemKey{p.Condition, p.Subject}] = p
		}
		for _, h := range health.models {
			p, found := ModelProblem(name, h)
			if found {
				problems[problemKey{p.Condition, p.Subject}] = p
			}
		}
		if s := health.pending; s.Blocked != "" { // a held training of that model gets the same key
			problems[problemKey{modelHeld, name + "/" + s.Model}] = problem.Problem{Condition: modelHeld,
				Subject: name + "/" + s.Model, Message: "app " + name + ": " + s.Blocked, Remedy: s.Remedy}
		}
		if len(health.unrepaired) > 0 {
			problems[problemKey{notRebuilt, name}] = problem.Problem{Condition: notRebuilt, Subject: name,
				Message: "app " + name + ": these features count expired events, so they were not rebuilt after the " +
					"recovery, and may lack its last events or count them twice: " + strings.Join(health.unrepaired, ", "),
				Remedy: "run granary app rebuild " + name + " to accept their values, or with --drop-expired to replace them"}
		}
		for _, f := range health.faults {
			if !f.Raised {
				continue
			}
			texts, subject := faultTexts[f.Fault], name+"/"+f.Event
			if f.Fault != appv1.Fault_FAULT_REFUSED {
				subject += "/" + f.Name
			}
			problems[problemKey{texts.condition, subject}] = problem.Problem{Condition: texts.condition, Subject: subject,
				Message: "app " + name + ": " + stats.FaultSentence(f), Remedy: texts.remedy}
		}
	}
	return problems
}

// Describe implements [prometheus.Collector].
func (m *FaultMonitor) Describe(out chan<- *prometheus.Desc) {
	out <- faultRatioDesc
	out <- faultRaisedDesc
	out <- waitingDesc
	out <- retryingDesc
	out <- oldestDesc
	out <- failedDesc
	out <- timersDueDesc
	out <- timersOverdueDesc
	out <- timersUnstartedDesc
	out <- timersDroppedDesc
}

// Collect implements [prometheus.Collector].
func (m *FaultMonitor) Collect(out chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, health := range m.latest {
		collectTimers(out, name, health.timers.status)
		for _, r := range health.actors.requests {
			collectRequests(out, name, r, m.Service.Apps.Now())
		}
		for _, f := range health.faults {
			labels, raised := []string{name, f.Event, faultTexts[f.Fault].label, f.Name}, 0.0
			if f.Fault == appv1.Fault_FAULT_REFUSED { // its field may change with each report, which would restart an alert
				labels[3] = f.Event
			}
			if f.Raised {
				raised = 1
			}
			out <- prometheus.MustNewConstMetric(faultRatioDesc, prometheus.GaugeValue, f.Share, labels...)
			out <- prometheus.MustNewConstMetric(faultRaisedDesc, prometheus.GaugeValue, raised, labels...)
		}
	}
}
