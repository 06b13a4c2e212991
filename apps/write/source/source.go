// Package source turns the webhooks of an app's senders into events: it verifies, unpacks, routes and counts them.
//
// Invariant: a delivery succeeds only if each of its items is stored, a duplicate, or not selected by the source.
package source

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/apps/write/source/signature"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Error reasons. They are part of the public API.
const (
	UnknownSource    = "UNKNOWN_SOURCE"
	InvalidSecret    = "INVALID_SECRET"
	SecretMissing    = "SECRET_MISSING"
	SignatureInvalid = "SIGNATURE_INVALID"
)

const idempotencyKey = "idempotency-key"

// Service is safe for concurrent use.
type Service struct {
	Grains *shardcall.Grains
	Apps   *registry.Registry
	Ingest *ingest.Service

	// names has the apps that exist, and secrets a *recent[*pb.Sources] for the grain of each.
	names   recent[[]string]
	secrets sync.Map
	counts  counts
}

// Source is a source of the newest version of an app.
type Source struct {
	*appv1.SourceSpec
	App string
	// grain has its secrets and counts.
	grain string
	// events are all those of the app.
	events []*appv1.EventSpec
	scheme signature.Scheme
	filter spec.SourceFilter
}

// Delivery is an unpacked request or message.
type Delivery struct {
	source *Source
	items  []item
	// events are those of the items, in order.
	events []ordered.Event
}

// Events returns the number of events that the delivery has.
func (d *Delivery) Events() int { return len(d.events) }

// Unpack checks the form of a delivery, but not its events.
func (s *Service) Unpack(ctx context.Context, req *appv1.SendToSourceRequest) (*Delivery, error) {
	source, err := s.load(ctx, req.App, req.Source)
	if err != nil {
		return nil, err
	}
	d, err := source.unpack(req.Body, req.Headers, "")
	if err != nil {
		s.counts.add(source, "", refused)
	}
	return d, err
}

// Commit stores the valid events even if it fails for another, because some senders do not repeat a refused batch.
// With bulk, it waits for room instead of being refused.
func (s *Service) Commit(ctx context.Context, d *Delivery, router routing.Router, bulk bool,
) (*appv1.SendToSourceResponse, error) {
	results, err := s.Ingest.DeliverTyped(ctx, d.source.App, d.events, ingest.Delivering{Router: router, Bulk: bulk})
	if err != nil {
		return nil, err
	}
	res, results := s.count(d, results)
	var first *answer.Refusal
	failed := 0
	for _, r := range results {
		refusal := refusalOf(r)
		if refusal == nil {
			continue
		}
		failed++
		if first == nil || first.RetryAfter == 0 && refusal.RetryAfter > 0 { // a retry must not be discouraged
			first = refusal
		}
	}
	if first == nil {
		return res, nil
	}
	first.Message += fmt.Sprintf(" (%d of %d events were not stored)", failed, len(results))
	return nil, first
}

func refusalOf(r actors.Result) *answer.Refusal {
	if r.Outcome == actors.Rejected {
		return answer.Invalid(registry.InvalidEvent, "body", "%s", r.Reason)
	}
	return answer.Outcome(r.Outcome, r.Reason)
}

// count takes the result of each of a delivery's events. It returns them with a rejection for each item whose where
// has failed, and names the item in the reason of each failure.
func (s *Service) count(d *Delivery, results []actors.Result) (*appv1.SendToSourceResponse, []actors.Result) {
	res := &appv1.SendToSourceResponse{}
	var rejections []actors.Result
	rest := results
	for i, item := range d.items {
		switch {
		case item.fault != nil:
			reason := fmt.Sprintf("item %d: %v", i, item.fault)
			rejections = append(rejections, actors.Result{Outcome: actors.Rejected, Reason: reason})
			s.counts.add(d.source, item.kind, refused)
		case item.skipped != "":
			res.Ignored++
			s.counts.add(d.source, item.kind, item.skipped)
		}
		for _, event := range item.events {
			r := &rest[0]
			rest = rest[1:]
			switch {
			case r.Outcome == actors.Folded && r.Duplicate:
				res.Duplicates++
				s.counts.add(d.source, item.kind, duplicate)
				continue
			case r.Outcome == actors.Folded:
				res.Accepted++
				s.counts.add(d.source, item.kind, accepted)
				continue
			case r.Outcome == actors.Conflict:
				r.Reason = "its id was used before with other values of its fields"
				s.counts.add(d.source, item.kind, conflict)
			case r.Outcome == actors.Rejected:
				s.counts.add(d.source, item.kind, refused)
			}
			r.Reason = fmt.Sprintf("item %d as %s: %s", i, event, r.Reason)
		}
	}
	return res, append(slices.Clip(results), rejections...)
}

// Headers returns the names of the headers that the source reads, besides those of its signature.
func (s *Source) Headers() []string {
	names := []string{idempotencyKey}
	for _, name := range []string{s.By.GetHeader(), s.Id.GetHeader()} {
		if name != "" {
			names = append(names, name, s.scheme.OtherName(name))
		}
	}
	return names
}

func (s *Service) load(ctx context.Context, app, name string) (*Source, error) {
	a, err := s.Apps.Load(ctx, app)
	if err != nil {
		return nil, err
	}
	return sourceOf(a, name)
}

func sourceOf(a *registry.App, name string) (*Source, error) {
	file := a.Newest().Spec
	i := spec.Index(file.Sources, name)
	if i < 0 {
		return nil, registry.Unknown(UnknownSource, "source", name, spec.Names(file.Sources))
	}
	return &Source{SourceSpec: file.Sources[i], App: file.App, grain: grainOf(a), events: file.Events,
		scheme: signature.Of(file.Sources[i]), filter: a.Newest().SourceFilters[i]}, nil
}
