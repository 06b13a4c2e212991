package ingest

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
)

// maxFeedLag is how far a feed may be behind before the direct calls that depend on it are degraded.
const maxFeedLag = time.Minute

// laggingFeeds names the stuck or far-behind subscriptions that feed the features of a direct call's decisions.
func (b *Batch) laggingFeeds() (names []string) {
	if b.service.Feeds == nil || !b.decides() {
		return nil
	}
	v := b.loaded.Active
	for _, f := range b.service.Feeds(b.app) {
		behind := f.Stuck || f.Lag > maxFeedLag
		reads := func(e *plan.Event) bool {
			return e.Decider != nil && (v.Feeds(f.Type, e) || v.SourceFeeds(f.Source, e))
		}
		if behind && (reads(b.routed) || slices.ContainsFunc(b.loaded.LinesOf(b.routed.Name), reads)) {
			names = append(names, f.Name)
		}
	}
	return names
}
