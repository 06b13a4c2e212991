// Package reviews serves the review queue of accounts and apps, whose cases are the grains of package review.
//
// Invariant: as in package apps, it starts no goroutines, and callers authorize requests.
package reviews

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/read"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/excerpt"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Error reasons. They are part of the public API.
const (
	CaseChanged   = "CASE_CHANGED"
	InvalidNames  = "INVALID_NAMES"
	InvalidNote   = "INVALID_NOTE"
	InvalidOrder  = "INVALID_ORDER"
	InvalidSource = "INVALID_SOURCE"
	InvalidState  = "INVALID_STATE"
	NotMarkable   = "NOT_MARKABLE"
	UnknownCase   = "UNKNOWN_CASE"
)

// Accounts is the source of the built-in fraud kinds. That of an app is AppPrefix and its name.
const (
	Accounts  = "account"
	AppPrefix = "app/"
)

// Service is safe for concurrent use.
type Service struct {
	Apps    *registry.Registry
	Barrier *barrier.Waiter
	Ingest  *ingest.Service
	Reads   *read.Service
}

// SourceOf returns the source of the case with a name, which is its grain's key.
func SourceOf(name string) string {
	if owner, _, _ := strings.Cut(name, "/"); owner != review.Accounts {
		return AppPrefix + owner
	}
	return Accounts
}

// prefixOf returns what the keys of a source's cases start with.
func prefixOf(source string) string {
	if name, isApp := strings.CutPrefix(source, AppPrefix); isApp {
		return name + "/"
	}
	return review.Accounts + "/"
}

// read returns a case that exists.
func (s Service) read(ctx context.Context, name string) (*pb.Review, error) {
	r := &pb.Review{}
	if grains.CheckKey(name) == nil {
		if err := s.Apps.Grains.Get(ctx, review.Grain(name), r); err != nil {
			return nil, err
		}
	}
	if r.Opened == nil {
		return nil, answer.InvalidCode(codes.NotFound, UnknownCase, "name",
			"the case %q is not in the queue; it may have expired or been deleted", excerpt.Of(name))
	}
	return r, nil
}

// commit journals an event in each of some grains. at is its event time in Unix microseconds, or 0.
func (s Service) commit(ctx context.Context, m proto.Message, at int64, to ...string) (err error) {
	events := make([]actors.Event, len(to))
	for i, grain := range to {
		if events[i], err = s.Apps.Grains.Event(grain, proto.Clone(m)); err != nil {
			return err
		}
		events[i].Time = at * 1000
	}
	results, err := s.Apps.Grains.StartCommit(ctx, events, shardcall.CommitOptions{}).Wait(ctx)
	for _, r := range results {
		if refusal := answer.Outcome(r.Outcome, r.Reason); refusal != nil {
			return refusal
		}
	}
	return err
}
