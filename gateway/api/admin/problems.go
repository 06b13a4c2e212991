package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway/api"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// appConditions are the problems that concern one app. Their subject is its name, or starts with that and a slash.
var appConditions = []string{
	"actor_dead_letters", "actor_requests", "actor_runaway", "app_events_refused", "app_field_missing",
	"app_items_unknown", "app_model_held", "app_not_rebuilt", "app_rebuilding", "app_rule_failing", "decisions_degraded",
	"erasure_unfinished", "key_overloaded", "lists_short", "timers_not_started", "timers_overdue",
}

// visibleLoad returns a node's load as the caller may see it. The text of a problem may name any app or key, so without
// the monitor role a caller gets only those that are known to concern an app that it may read.
func (s *Service) visibleLoad(ctx context.Context, l *overview.Load) *v1.NodeLoad {
	load := l.Message()
	if load == nil || s.Guard.MayMonitor(ctx) {
		return load
	}
	load.StorageProblem = ""
	load.Problems = slices.DeleteFunc(load.Problems, func(p *v1.Warning) bool {
		app, _, _ := strings.Cut(p.Subject, "/")
		return !slices.Contains(appConditions, p.Condition) || !s.Guard.Visible(ctx, api.Target{App: app})
	})
	return load
}
