package gateway

import (
	"context"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/auth"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const maxKeyTTL = 100 * 365 * 24 * time.Hour

var keyName = regexp.MustCompile(`^[\w.@-]{1,64}$`)

// whoAmI is AuthService.WhoAmI.
func (g *Gateway) whoAmI(ctx context.Context, _ *v1.WhoAmIRequest) (*v1.WhoAmIResponse, error) {
	p := callerOf(ctx).Principal
	out := &v1.WhoAmIResponse{Principal: p.String(), Credential: p.ID, ExpireTime: timeOf(p.Expires)}
	for _, role := range p.Roles {
		out.Roles = append(out.Roles, role.String())
	}
	return out, nil
}

// createKey is AuthService.CreateKey.
func (g *Gateway) createKey(ctx context.Context, req *v1.CreateKeyRequest) (*v1.CreateKeyResponse, error) {
	if !keyName.MatchString(req.GetName()) {
		return nil, answer.Invalid(answer.InvalidKey, "name", "must be 1 to 64 letters, digits, '.', '_', '@' and '-'")
	}
	if r := g.checkRoles(ctx, req.GetRoles()); r != nil {
		return nil, r
	}
	now := g.guard.Now()
	id, token, hash := auth.NewToken()
	key := &v1.ApiKey{Id: id, Name: req.GetName(), Roles: req.GetRoles(), RateLimit: req.GetRateLimit(),
		CreateTime: timestamppb.New(now), Creator: answer.Text(callerOf(ctx).Principal.String(), 256)}
	if ttl := req.GetTtl(); ttl != nil {
		if !ttl.IsValid() || ttl.AsDuration() <= 0 || ttl.AsDuration() > maxKeyTTL {
			return nil, answer.Invalid(answer.InvalidKey, "ttl", "must be positive and at most 100 years")
		}
		key.ExpireTime = timestamppb.New(now.Add(ttl.AsDuration()))
	}
	out := &v1.CreateKeyResponse{Key: &v1.ApiKey{}, Token: token}
	return out, g.registry.apply(ctx, &authv1.StoredKey{Key: key, Hash: hash}, out.Key)
}

// checkRoles also refuses unknown kinds and streams, which are most likely typing errors.
func (g *Gateway) checkRoles(ctx context.Context, texts []string) *answer.Refusal {
	roles, err := auth.ParseRoles(texts)
	if err != nil {
		return answer.Invalid(answer.InvalidKey, "roles", "%v", err)
	}
	for _, role := range roles {
		var r *answer.Refusal
		if role.Kind != "" {
			_, r = g.intake.Kind("roles", role.Kind)
		} else if role.Stream != "" && role.Action != auth.Admin { // an admin may create the topic later
			r = g.checkStream(ctx, role.Stream)
		}
		if r != nil {
			return r
		}
	}
	return nil
}

// listKeys is AuthService.ListKeys.
func (g *Gateway) listKeys(ctx context.Context, _ *v1.ListKeysRequest) (*v1.ListKeysResponse, error) {
	state, err := g.registry.load(ctx)
	out := &v1.ListKeysResponse{}
	for _, stored := range state.GetKeys() {
		out.Keys = append(out.Keys, stored.GetKey())
	}
	return out, err
}

// revokeKey is AuthService.RevokeKey.
func (g *Gateway) revokeKey(ctx context.Context, req *v1.RevokeKeyRequest) (*v1.RevokeKeyResponse, error) {
	all, err := g.listKeys(ctx, nil)
	if err != nil {
		return nil, err
	}
	// An unknown id is neither journaled nor quoted: it may be a token.
	if !slices.ContainsFunc(all.GetKeys(), func(k *v1.ApiKey) bool { return k.GetId() == req.GetId() }) {
		return nil, answer.InvalidCode(codes.NotFound, answer.UnknownKey, "id", "no API key has this id")
	}
	out := &v1.RevokeKeyResponse{Key: &v1.ApiKey{}}
	return out, g.registry.apply(ctx, &authv1.KeyRevoked{Id: req.GetId()}, out.Key)
}

// revokeCertificate is AuthService.RevokeCertificate.
func (g *Gateway) revokeCertificate(
	ctx context.Context, req *v1.RevokeCertificateRequest,
) (*v1.RevokeCertificateResponse, error) {
	fingerprint, err := auth.ParseFingerprint(req.GetFingerprint())
	if err != nil {
		return nil, answer.Invalid(answer.InvalidFingerprint, "fingerprint", "%v", err)
	}
	if p := callerOf(ctx).Principal; p.Type == auth.Certificate && p.ID == fingerprint {
		return nil, answer.Invalid(answer.InvalidFingerprint, "fingerprint",
			"this is the caller's own certificate; to avoid a lockout, revoke it with another admin credential")
	}
	out := &v1.RevokeCertificateResponse{Certificate: &v1.RevokedCertificate{}}
	return out, g.registry.apply(ctx, &authv1.CertificateRevoked{Fingerprint: fingerprint}, out.Certificate)
}

// listRevoked is AuthService.ListRevokedCertificates.
func (g *Gateway) listRevoked(
	ctx context.Context, _ *v1.ListRevokedCertificatesRequest,
) (*v1.ListRevokedCertificatesResponse, error) {
	state, err := g.registry.load(ctx)
	return &v1.ListRevokedCertificatesResponse{Certificates: state.GetRevokedCertificates()}, err
}
