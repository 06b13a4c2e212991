package source

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/write/source/signature"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Find returns a source, or nil if there is none. It is for callers without a credential, so unknown names cause no
// read of their own.
func (s *Service) Find(ctx context.Context, app, name string) (*Source, error) {
	apps, err := s.names.get(ctx, s.Grains.Clock, func(ctx context.Context) ([]string, error) {
		index, err := s.Apps.LoadIndex(ctx)
		index = slices.DeleteFunc(slices.Clone(index), (*pb.Listing).GetDeleting)
		return spec.Names(index), err
	})
	if err != nil {
		return nil, unavailable()
	}
	if !slices.Contains(apps, app) {
		return nil, nil
	}
	a, err := s.Apps.Load(ctx, app)
	switch {
	case err != nil && answer.Of(err).Reason == answer.UnknownApp:
		return nil, nil
	case err != nil:
		return nil, unavailable()
	case spec.Index(a.Newest().Spec.Sources, name) < 0:
		return nil, nil
	}
	return sourceOf(a, name)
}

// unavailable omits the cause, which would name shards and nodes to a stranger.
func unavailable() error {
	return answer.Outcome(actors.Unavailable, "the sender cannot be verified now; try again")
}

// Verify returns the body of a request that the source's sender has signed. It calls read only if the headers pass.
func (s *Service) Verify(ctx context.Context, source *Source, h http.Header, read func() ([]byte, error),
) ([]byte, error) {
	body, err := s.verify(ctx, source, h, read)
	if err != nil && answer.Of(err).RetryAfter == 0 {
		s.counts.add(source, "", unverified)
	}
	return body, err
}

// VerifyRequest is [Service.Verify] for a call of SendToSource. It passes if the source has no signature.
func (s *Service) VerifyRequest(ctx context.Context, req *appv1.SendToSourceRequest) error {
	source, err := s.load(ctx, req.App, req.Source)
	if err != nil || source.Verify == "" {
		return err
	}
	h := http.Header{}
	for name, value := range lowerNames(req.Headers) {
		h.Set(name, value)
	}
	_, err = s.Verify(ctx, source, h, func() ([]byte, error) { return req.Body, nil })
	return err
}

func (s *Service) verify(ctx context.Context, source *Source, h http.Header, read func() ([]byte, error),
) ([]byte, error) {
	keys, err := s.keys(ctx, source)
	if err != nil {
		return nil, err
	}
	claim, err := source.scheme.Read(h, s.Apps.Now())
	if err != nil {
		return nil, badSignature(err)
	}
	body, err := read()
	if err != nil {
		return nil, err
	}
	if err := claim.Verify(keys, body); err != nil {
		return nil, badSignature(err)
	}
	return body, nil
}

func badSignature(cause error) error {
	return &answer.Refusal{Code: codes.Unauthenticated, Reason: SignatureInvalid, Message: cause.Error()}
}

func (s *Service) keys(ctx context.Context, source *Source) ([][]byte, error) {
	cache, _ := s.secrets.LoadOrStore(source.grain, &recent[*pb.Sources]{})
	state, err := cache.(*recent[*pb.Sources]).get(ctx, s.Grains.Clock, func(ctx context.Context) (*pb.Sources, error) {
		state := &pb.Sources{}
		return state, s.Grains.Get(ctx, source.grain, state)
	})
	if err != nil {
		return nil, unavailable()
	}
	keys := keysOf(source.SourceSpec, spec.Find(state.Sources, source.Name))
	if len(keys) == 0 {
		return nil, &answer.Refusal{Code: codes.Unauthenticated, Reason: SecretMissing, Message: fmt.Sprintf(
			"the source has no secret for verify: %s; set it with granary app secret %s %s < FILE",
			source.Verify, source.App, source.Name)}
	}
	return keys, nil
}

// keysOf skips the secrets that were set for another scheme and do not fit this one. The state may be nil.
func keysOf(source *appv1.SourceSpec, state *pb.Source) (keys [][]byte) {
	for _, secret := range state.GetSecrets() {
		if key, err := signature.Of(source).Key(secret); err == nil {
			keys = append(keys, key)
		}
	}
	return keys
}
