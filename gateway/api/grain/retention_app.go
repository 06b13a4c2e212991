package grain

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// setAppPolicy is SetPolicy for an app. A policy can be removed even after its app was.
func (s *Retention) setAppPolicy(ctx context.Context, p *retention.Policy) (*v1.SetPolicyResponse, error) {
	a, missing := s.Erase.Apps.LoadFresh(ctx, p.App)
	if missing != nil && (!retention.Forever(p) || answer.Of(missing).RetryAfter > 0) {
		return nil, missing
	}
	previous, err := s.storePolicy(ctx, p)
	if err != nil {
		return nil, err
	}
	if missing != nil && retention.Forever(previous) {
		return nil, missing
	}
	res := &v1.SetPolicyResponse{Previous: previous}
	if now := s.Now().UnixMicro(); !retention.Forever(p) {
		res.Warnings = warnOfShortAge(registrykind.Newest(a.State).GetSpec(), now-retention.ExpiredBefore(p, now))
	}
	return res, nil
}

// warnOfShortAge names the features and labels that need events older than an age, in microseconds.
func warnOfShortAge(s *appv1.Spec, age int64) (warnings []string) {
	text := func(micros int64) string { return duration.Format(time.Duration(micros) * time.Microsecond) }
	for _, e := range s.GetEntities() {
		for _, f := range e.Features {
			if f.WindowMicros > age {
				warnings = append(warnings, fmt.Sprintf("the window of %s.%s (%s) is longer than events are kept: its live "+
					"value stays correct, but backfills, backtests and past reads of it are incomplete",
					e.Name, f.Name, text(f.WindowMicros)))
			}
		}
	}
	for _, l := range s.GetLabels() {
		if l.AfterMicros > age {
			warnings = append(warnings, fmt.Sprintf("the label %s matures after %s, which is longer than events are kept: "+
				"a label that arrives after its event has expired is not counted", l.Name, text(l.AfterMicros)))
		}
	}
	return warnings
}

// hideOtherApps removes the apps on which the caller has no role, because it must not learn that they exist.
func (s *Retention) hideOtherApps(ctx context.Context, res *v1.ListPoliciesResponse) {
	hidden := func(name string) bool {
		return !s.Guard.Visible(ctx, api.Target{App: name}) && !s.Guard.MayPublish(ctx, api.Target{App: name})
	}
	res.Policies = slices.DeleteFunc(res.Policies, func(p *retention.Policy) bool { return p.App != "" && hidden(p.App) })
	if res.Pause != nil {
		res.Pause.Affected = slices.DeleteFunc(res.Pause.Affected, func(affected string) bool {
			name, isApp := strings.CutPrefix(affected, "app ")
			return isApp && hidden(name)
		})
	}
}
