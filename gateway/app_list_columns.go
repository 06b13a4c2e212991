package gateway

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/ingest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// publisherRequest answers a caller that may not read the app's lists. The columns that no live rule or derived value
// reads are null in its decisions.
type publisherRequest struct {
	ingest.Request
	apps *registry.Registry
	app  string
}

// Wait implements [ingest.Request].
func (r publisherRequest) Wait(ctx context.Context) (*appv1.SendEventsResponse, error) {
	res, err := r.Request.Wait(ctx)
	read := map[string][]string{}
	for _, decision := range res.GetDecisions() {
		for _, lookup := range decision.GetLookups() {
			if _, known := read[lookup.List]; !known && len(lookup.Columns) > 0 {
				read[lookup.List] = r.readColumns(ctx, lookup.List)
			}
			for i, column := range lookup.Columns {
				if !slices.Contains(read[lookup.List], column) {
					lookup.Values[i] = &appv1.Value{}
				}
			}
		}
	}
	return res, err
}

// selection matches the end of lists.NAME[KEY].COLUMN in a stored expression, whose spacing is uniform.
var selection = regexp.MustCompile(`\]\.(\w+)`)

// readColumns returns none if the app cannot be read.
func (r publisherRequest) readColumns(ctx context.Context, list string) (columns []string) {
	a, err := r.apps.Load(ctx, r.app)
	if err != nil {
		return nil
	}
	add := func(expression string) {
		for _, use := range strings.Split(expression, "lists.")[1:] {
			match := selection.FindStringSubmatch(use)
			if match != nil && strings.HasPrefix(use, list+"[") {
				columns = append(columns, match[1])
			}
		}
	}
	for _, d := range a.Active.Spec.Derived {
		add(d.Expression)
	}
	for _, d := range a.Active.Spec.Decide {
		for _, rule := range d.Rules {
			if !rule.Shadow {
				add(rule.When)
			}
		}
	}
	return columns
}
