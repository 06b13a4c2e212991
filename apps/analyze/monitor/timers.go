package monitor

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	timersOverdue   = "timers_overdue"
	timersUnstarted = "timers_not_started"

	// maxOverdue outlasts the grace period after an outage.
	maxOverdue = 2 * time.Minute
	// unstartedShown is how long an event that started no timer stays a problem.
	unstartedShown = 10 * time.Minute
)

var (
	timersDueDesc = prometheus.NewDesc("granary_app_timers_due",
		"Keys of an app whose timers are due, and have yet to be checked.", []string{"app"}, nil)
	timersOverdueDesc = prometheus.NewDesc("granary_app_timers_overdue_seconds",
		"How long the oldest of an app's due timers has waited, or 0.", []string{"app"}, nil)
	timersUnstartedDesc = prometheus.NewDesc("granary_app_timers_not_started_total",
		"Events of an app, on all nodes, that came too late to start their timers.", []string{"app"}, nil)
	timersDroppedDesc = prometheus.NewDesc("granary_app_timers_dropped_total",
		"Timers of an app that could not fire, because their parents were gone or refused.", []string{"app"}, nil)
)

type timerHealth struct {
	// status is nil for an app without timers.
	status   *appv1.TimerStatus
	problems []problem.Problem
}

// readTimers returns the last result if it cannot read. It has a long timeout, because a burst makes shards slow.
func (s *Service) readTimers(ctx context.Context, name string, last timerHealth) timerHealth {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	a, err := s.Apps.Load(ctx, name)
	if err != nil {
		return last
	}
	status, err := s.Timers.Status(ctx, name, a)
	if err != nil {
		return last
	}
	return timerHealth{status, timerProblems(name, status, s.Apps.Now())}
}

// timerProblems accepts a nil status.
func timerProblems(name string, t *appv1.TimerStatus, now time.Time) (problems []problem.Problem) {
	if overdue := time.Duration(t.GetOverdueSeconds()) * time.Second; overdue > maxOverdue {
		problems = append(problems, problem.Problem{Condition: timersOverdue, Subject: name,
			Message: fmt.Sprintf("app %s: timers are overdue by up to %v (%d due): %s", name, overdue, t.Due,
				cmp.Or(t.Held, "they are firing in turn")),
			Remedy: "they fire once the cause is gone; see granary app show " + name})
	}
	if t.GetUnstarted() > 0 && now.Sub(t.UnstartedTime.AsTime()) < unstartedShown {
		problems = append(problems, problem.Problem{Condition: timersUnstarted, Subject: name,
			Message: fmt.Sprintf("app %s: events started no timer (%d so far); the latest: %s", name, t.Unstarted,
				t.UnstartedReason),
			Remedy: "unless these events are an old backlog, check their times and the timestamps of their messages"})
	}
	return problems
}

func collectTimers(out chan<- prometheus.Metric, app string, t *appv1.TimerStatus) {
	if t == nil {
		return
	}
	out <- prometheus.MustNewConstMetric(timersDueDesc, prometheus.GaugeValue, float64(t.Due), app)
	out <- prometheus.MustNewConstMetric(timersOverdueDesc, prometheus.GaugeValue, t.OverdueSeconds, app)
	out <- prometheus.MustNewConstMetric(timersUnstartedDesc, prometheus.CounterValue, float64(t.Unstarted), app)
	out <- prometheus.MustNewConstMetric(timersDroppedDesc, prometheus.CounterValue, float64(t.Dropped), app)
}
