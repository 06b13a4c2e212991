// Package review serves ReviewService.
package review

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/serve/reviews"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

const (
	maxAuditedID = 256
	maxNames     = 100
)

var (
	readCase = api.Access{Action: auth.Read, Target: caseTarget}
	markCase = api.Access{Action: auth.Mark, Target: caseTarget}
	// The handler checks the sources.
	readSources = api.Access{Action: auth.Read, PerEvent: true}
)

func sourceTarget(source string) api.Target {
	if name, isApp := strings.CutPrefix(source, reviews.AppPrefix); isApp {
		return api.Target{App: name}
	}
	return api.Target{Kind: reviews.Accounts}
}

// caseRequest names a case or a decision. With both, the decision counts.
type caseRequest interface {
	GetName() string
	GetDecision() *appv1.ExplainDecisionRequest
}

func caseTarget(req any) api.Target {
	r := req.(caseRequest)
	if d := r.GetDecision(); d != nil {
		return api.Target{App: d.App}
	}
	return sourceTarget(reviews.SourceOf(r.GetName()))
}

// Service serves ReviewService.
type Service struct {
	Reviews reviews.Service
	Guard   *api.Guard
}

// Methods implements [api.Service].
func (s *Service) Methods() []api.Method {
	return []api.Method{
		api.Unary(reviewv1.ReviewService_ListCases_FullMethodName, "ListCases", s.ListCases).Needs(readSources),
		api.Unary(reviewv1.ReviewService_GetCase_FullMethodName, "GetCase", s.getCase).Needs(readCase),
		api.Unary(reviewv1.ReviewService_MarkCase_FullMethodName, "MarkCase", s.markCase).
			Needs(markCase).HoldsShutdown().AuditedAs(withoutNote),
	}
}

// ListCases is ReviewService.ListCases.
func (s *Service) ListCases(ctx context.Context, req *reviewv1.ListCasesRequest) (*reviewv1.ListCasesResponse, error) {
	if len(req.Names) > 0 {
		return s.listNamed(ctx, req.Names)
	}
	if reviewv1.State_name[int32(req.State)] == "" {
		return nil, answer.Invalid(reviews.InvalidState, "state", "%d is not a state", req.State)
	}
	if reviewv1.Order_name[int32(req.Order)] == "" {
		return nil, answer.Invalid(reviews.InvalidOrder, "order", "%d is not an order", req.Order)
	}
	var after string
	scope := fmt.Sprintf("cases %d %q", req.State, []string{req.Source, req.Rule, req.Outcome, req.Key, req.Entity})
	if req.Order != 0 || req.Ascending { // the other tokens must equal those of release 0.8.0
		scope += fmt.Sprint(req.Order, req.Ascending)
	}
	page, err := api.OpenPage(req, api.ListToken, scope, api.KeyCursor(&after))
	if err != nil {
		return nil, err
	}
	res := &reviewv1.ListCasesResponse{}
	if res.Sources, err = s.sources(ctx, req.Source); err != nil {
		return nil, err
	} else if _, err := s.Reviews.Apps.Grains.Kind(review.KindName); err != nil {
		return nil, err
	}
	req, err = s.Reviews.WithoutAlias(ctx, res.Sources, req)
	if err != nil {
		return nil, err
	}
	if reviews.NeedsIndex(req) {
		res.Cases, after, res.Totals, err = s.Reviews.ListSorted(ctx, res.Sources, req, after, page.Limit)
	} else {
		res.Cases, after, err = s.Reviews.List(ctx, res.Sources, req, after, page.Limit)
	}
	if err != nil {
		return nil, err
	}
	for i, size := 0, 0; i < len(res.Cases); i++ {
		if size += proto.Size(res.Cases[i]); size > api.MaxPageBytes {
			res.Cases, after = res.Cases[:i], reviews.PositionIn(req, res.Cases[i-1])
		}
	}
	if after != "" {
		res.NextPageToken = page.Token([]byte(after))
	}
	return res, nil
}

func (s *Service) listNamed(ctx context.Context, names []string) (*reviewv1.ListCasesResponse, error) {
	if len(names) > maxNames {
		return nil, answer.Invalid(reviews.InvalidNames, "names", "has %d; at most %d are allowed", len(names), maxNames)
	}
	for _, name := range names {
		if err := s.Guard.Authorize(ctx, auth.Read, sourceTarget(reviews.SourceOf(name))); err != nil {
			return nil, err
		}
	}
	cases, err := s.Reviews.ListNamed(ctx, names)
	return &reviewv1.ListCasesResponse{Cases: cases}, err
}

// sources checks the source of a request. Without one, it returns all that the caller may read.
func (s *Service) sources(ctx context.Context, source string) (sources []string, _ error) {
	name, isApp := strings.CutPrefix(source, reviews.AppPrefix)
	switch {
	case source == "":
		index, err := s.Reviews.Apps.Index(ctx)
		if _, ok := s.Reviews.Apps.Grains.Catalog.Kind(reviews.Accounts); ok {
			sources = []string{reviews.Accounts}
		}
		for _, listing := range index {
			if !listing.Deleting {
				sources = append(sources, reviews.AppPrefix+listing.Name)
			}
		}
		hidden := func(source string) bool { return !s.Guard.Visible(ctx, sourceTarget(source)) }
		return slices.DeleteFunc(sources, hidden), err
	case !isApp && source != reviews.Accounts:
		return nil, answer.Invalid(reviews.InvalidSource, "source", "want account or app/NAME; got %q", excerpt.Of(source))
	}
	err := s.Guard.Authorize(ctx, auth.Read, sourceTarget(source))
	if err == nil && isApp {
		_, err = s.Reviews.Apps.LoadFresh(ctx, name)
	}
	return []string{source}, err
}

func (s *Service) getCase(ctx context.Context, req *reviewv1.GetCaseRequest) (*reviewv1.GetCaseResponse, error) {
	if req.Decision != nil {
		return s.Reviews.GetDecision(ctx, req.Decision)
	}
	return s.Reviews.Get(ctx, req.Name)
}

// withoutNote describes a verdict. Outside the queue, only the audit log records who gave it.
func withoutNote(req, _ any) string {
	in := req.(*reviewv1.MarkCaseRequest)
	if d := in.Decision; d != nil {
		return fmt.Sprintf("app:%q event:%q id:%q state:%v",
			excerpt.Of(d.App), excerpt.Of(d.Event), answer.Text(d.Id, maxAuditedID), in.State)
	}
	return fmt.Sprintf("name:%q state:%v", answer.Text(in.Name, maxAuditedID), in.State)
}

func (s *Service) markCase(ctx context.Context, req *reviewv1.MarkCaseRequest) (*reviewv1.MarkCaseResponse, error) {
	reviewer := reviews.Reviewer{Principal: "anonymous"}
	if s.Guard != nil {
		caller := api.CallerOf(ctx).Principal
		reviewer = reviews.Reviewer{Principal: caller.String(), Name: caller.DisplayName}
	}
	revision, err := s.Reviews.Mark(ctx, req, reviewer)
	return &reviewv1.MarkCaseResponse{Revision: revision}, err
}
