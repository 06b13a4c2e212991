package routing

import (
	"context"

	"github.com/granary-dev/granary/persistence"
)

// Filter names the stream or kind that a reader of the journal wants.
type Filter = persistence.Filter

// ExpiredError is the cause of an [EntryError] about history that retention has removed.
type ExpiredError = persistence.ExpiredError

// Causes of an [EntryError] about archived history.
var (
	ErrArchiveUnavailable = persistence.ErrArchiveUnavailable
	ErrSegmentMissing     = persistence.ErrSegmentMissing
)

type filterKey struct{}

// WithFilter returns a context under which [Router].Entries applies a filter. It travels in the context so that
// existing Router implementations pass it on.
func WithFilter(ctx context.Context, f Filter) context.Context {
	return context.WithValue(ctx, filterKey{}, f)
}

// FilterOf returns the filter of a context, or the zero filter.
func FilterOf(ctx context.Context) Filter {
	f, _ := ctx.Value(filterKey{}).(Filter)
	return f
}
