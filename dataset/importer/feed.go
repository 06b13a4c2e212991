package importer

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc/status"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// reportFeeds records the catalogues of an import that has finished or was refused. A refused feed matters most,
// because the lists then stay as they were.
func reportFeeds(ctx context.Context, importID string, parts []*part, outcome error) {
	var refusal *IncompleteError
	if outcome != nil && !errors.As(outcome, &refusal) {
		return
	}
	reported := map[string]bool{}
	for _, p := range parts {
		if p.DryRun || p.event == nil || !p.event.Replaces || reported[p.event.Name] || len(p.app.Active.Spec.Rank) == 0 {
			continue
		}
		reported[p.event.Name] = true
		feed := feedFrom(p, parts)
		feed.ImportId = importID
		if refusal != nil {
			feed.Problem = refusal.Problem
		}
		req := &appv1.ReportFeedRequest{App: p.app.Name, Feed: feed}
		_, err := callWithRetries(ctx, p.RetryFor, appv1.NewCatalogServiceClient(p.Conn).ReportFeed, req)
		if err != nil {
			p.Warn(p.fileName() + " will be missing from the app's latest feeds: " + status.Convert(err).Message())
		}
	}
}

// feedFrom adds up the files of one catalogue.
func feedFrom(first *part, parts []*part) *appv1.Feed {
	feed := &appv1.Feed{Event: first.event.Name, File: first.fileName(), Removed: int64(first.report.Removed)}
	for _, p := range parts {
		if p.event.Name == feed.Event {
			feed.Rows += int64(p.report.Published + p.report.AlreadyImported)
		}
	}
	if feed.Rows > 0 && first.changes != nil {
		feed.Changes = first.changes
		slices.SortStableFunc(feed.Changes.Features, func(a, b *appv1.NamedCount) int {
			return cmp.Compare(b.Count, a.Count)
		})
	}
	return feed
}
