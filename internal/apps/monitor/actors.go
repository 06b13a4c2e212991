package monitor

import (
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/base/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	actorRunaway = "actor_runaway"
	// runawayShown is how long a stopped chain of calls stays a problem, unless a new version follows it.
	runawayShown = time.Hour
)

// runaways returns a problem for each type of actor in which the present version has lately stopped a chain of calls.
func (s *Service) runaways(ctx context.Context, name string, a *registry.App) (problems []problem.Problem, _ error) {
	if len(a.Active.Actors) == 0 {
		return nil, nil
	}
	statuses, err := s.Actors.Status(ctx, name)
	since := time.UnixMicro(max(a.Newest().Applied, s.Apps.Now().Add(-runawayShown).UnixMicro()))
	for _, status := range statuses {
		if status.LastRunaway != nil && status.LastRunaway.Time.AsTime().After(since) {
			problems = append(problems, runawayProblem(name, status))
		}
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
