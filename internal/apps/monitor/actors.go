package monitor

import (
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/base/problem"
	"github.com/granary-dev/granary/internal/kinds/app/actor"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	actorRunaway     = "actor_runaway"
	actorDeadLetters = "actor_dead_letters"
	actorRequests    = "actor_requests"
	// requestsWait is how long requests may wait, and requestsShown how long a failed one stays a problem.
	requestsWait, requestsShown = 10 * time.Second, 10 * time.Minute
	// runawayShown is how long a stopped chain of calls stays a problem, unless a new version follows it.
	runawayShown = time.Hour
)

// actorProblems reports open dead letters, requests that wait or fail, and the chains of calls that were lately stopped
// in the present version.
func (s *Service) actorProblems(ctx context.Context, name string, a *registry.App,
) (problems []problem.Problem, _ error) {
	if len(a.Active.Actors) == 0 {
		return nil, nil
	}
	statuses, requests, err := s.Actors.Status(ctx, name)
	for _, status := range requests {
		if trouble := requestTrouble(status, s.Apps.Now()); trouble != "" {
			problems = append(problems, requestProblem(name, status, trouble))
		}
	}
	since := time.UnixMicro(max(a.Newest().Applied, s.Apps.Now().Add(-runawayShown).UnixMicro()))
	for _, status := range statuses {
		if status.LastRunaway != nil && status.LastRunaway.Time.AsTime().After(since) {
			problems = append(problems, runawayProblem(name, status))
		}
	}
	if err != nil || len(statuses) == 0 { // each dead letter is counted as a failure
		return problems, err
	}
	found, err := s.Actors.HasDeadLetters(ctx, name)
	if found {
		problems = append(problems, problem.Problem{Condition: actorDeadLetters, Subject: name,
			Message: "app " + name + ": timers or calls between actors have failed, and wait as dead letters",
			Remedy:  "see granary deadletter ls " + actor.Grain(name) + "/; fix the script, then retry or drop them"})
	}
	return problems, err
}

func runawayProblem(name string, status *appv1.ActorStatus) problem.Problem {
	last := status.LastRunaway
	return problem.Problem{Condition: actorRunaway, Subject: name + "/" + status.Name,
		Message: fmt.Sprintf("app %s: actors called each other without end, and were stopped in %s of %q", name,
			last.Method, status.Name+"/"+last.Key),
		Remedy: "fix the script, then retry or drop the stopped calls; granary app show " + name + " has the line"}
}

// requestTrouble returns "" for a healthy lane. Its text is stable, and has nothing that a script or an event gave.
func requestTrouble(status *appv1.RequestStatus, now time.Time) string {
	waits := status.Waiting > 0 && now.Sub(status.Oldest.AsTime()) > requestsWait
	switch {
	case waits && status.Retrying > 0:
		return "are failing, and are being retried"
	case waits:
		return fmt.Sprintf("have waited for more than %v", requestsWait)
	case status.Endpoint != "" && status.LastFailure != nil && now.Sub(status.LastFailure.Time.AsTime()) < requestsShown:
		return "have lately ended with an error"
	}
	return ""
}

func requestProblem(name string, status *appv1.RequestStatus, trouble string) problem.Problem {
	subject, what := name, "events that actors have sent"
	if status.Endpoint != "" {
		subject, what = name+"/"+status.Endpoint, "requests to the endpoint "+status.Endpoint
	}
	return problem.Problem{Condition: actorRequests, Subject: subject,
		Message: "app " + name + ": " + what + " " + trouble,
		Remedy:  "granary app show " + name + " has their number and the reason"}
}
