package feed

import (
	"context"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/broker"
)

var appFeed = &Type{pushFeed.Condition, func(name string, _ error) (_, _ string) {
	return "the subscriptions of " + name + " are failing and deliver nothing",
		"read the error in this node's log, or in granary subscription ls"
}}

// feedApp returns the worker that delivers all subscriptions of an app.
func (s *Service) feedApp(app string) feed {
	var reported []problem.Problem
	report := func(feeds []broker.FeedProgress) {
		current := problemsOf(app, feeds)
		for _, p := range reported {
			same := func(other problem.Problem) bool { return other.Condition == p.Condition && other.Subject == p.Subject }
			if !slices.ContainsFunc(current, same) {
				s.Broker.Problems.Clear(p.Condition, p.Subject)
			}
		}
		for _, p := range current {
			s.Broker.Problems.Set(p)
		}
		reported = current
	}
	feeder := &broker.Feeder{Broker: s.Broker, App: app, Consumer: consumer, Report: report}
	if s.Connectors != nil {
		feeder.Sources = s.Connectors.Sources()
	}
	return feed{typ: appFeed, subject: broker.FeederName(app), run: func(ctx context.Context) error {
		defer report(nil)
		return feeder.Run(ctx)
	}}
}

func problemsOf(app string, feeds []broker.FeedProgress) (all []problem.Problem) {
	for _, f := range feeds {
		if f.Err != nil && (f.Stuck || !transient(f.Err)) {
			all = append(all, feed{typ: pushFeed, subject: f.Name}.failing(f.Err))
		}
		if f.Stuck {
			all = append(all, problem.Problem{Condition: "feed_stuck", Subject: f.Name,
				Message: "app " + app + " decides without subscription " + f.Name + ", which is stuck: " + f.Waiting,
				Remedy:  "repair, resume or delete the subscription; until then, decisions are marked and timers wait"})
		}
		if f.InvalidTimes > 0 {
			all = append(all, invalidTimesProblem(app, f))
		}
	}
	return all
}

func invalidTimesProblem(app string, f broker.FeedProgress) problem.Problem {
	return problem.Problem{Condition: "feed_times_invalid", Subject: f.Name,
		Message: fmt.Sprintf("subscription %s gave %d of its recent events the time of their publication, because their "+
			"event-time header is invalid or in the future; decisions and timers of app %s may miss them",
			f.Name, f.InvalidTimes, app),
		Remedy: "publish the header as in 2026-03-01T12:00:00Z, or give the event a time field"}
}
