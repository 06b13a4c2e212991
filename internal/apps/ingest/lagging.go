package ingest

import (
	"time"

	"github.com/granary-dev/granary/internal/apps/capability"
)

// maxFeedLag is how far a feed may be behind before the direct calls that depend on it are degraded.
const maxFeedLag = time.Minute

// laggingFeeds names the stuck or far-behind subscriptions that feed the features of a direct call's decisions.
func (b *Batch) laggingFeeds() (names []string) {
	if b.service.Feeds == nil || !b.decides() || !b.can(capability.EventTime) {
		return nil
	}
	v := b.loaded.Active
	for _, f := range b.service.Feeds(b.app) {
		behind := f.Stuck || f.Lag > maxFeedLag
		if behind && (v.Feeds(f.Type, b.routed) || v.SourceFeeds(f.Source, b.routed)) {
			names = append(names, f.Name)
		}
	}
	return names
}
