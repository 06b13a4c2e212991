package admin

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/grain"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/messaging/broker"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const maxKeyTTL = 100 * 365 * 24 * time.Hour

var keyName = regexp.MustCompile(`^[\w.@-]{1,64}$`)

var (
	self             = api.Access{Action: auth.Discover, Fallback: auth.ForDiagnosis, Identified: true}
	adminCredentials = api.Access{Action: auth.Admin, Identified: true}
)

// Credentials serves AuthService, from the hidden grain that stores credentials.
type Credentials struct {
	// All is the catalog with the hidden kinds.
	All    *grains.Catalog
	Intake *intake.Intake
	Shards shardcall.Caller
	Kinds  *grain.Kinds
	Broker *broker.Broker
	Ask    api.AskHidden
	Guard  *api.Guard
	Life   *api.Lifecycle

	last atomic.Pointer[decodedRegistry]
}

// Methods implements [api.Service].
func (s *Credentials) Methods() []api.Method {
	return []api.Method{
		api.Unary(v1.AuthService_WhoAmI_FullMethodName, "WhoAmI", s.whoAmI).Needs(self),
		api.Unary(v1.AuthService_CreateKey_FullMethodName, "CreateKey", s.createKey).
			Needs(adminCredentials).WithoutRetries().AuditedAs(withKeyID),
		api.Unary(v1.AuthService_ListKeys_FullMethodName, "ListKeys", s.listKeys).Needs(adminCredentials),
		api.Unary(v1.AuthService_RevokeKey_FullMethodName, "RevokeKey", s.revokeKey).Needs(adminCredentials),
		api.Unary(v1.AuthService_RevokeCertificate_FullMethodName, "RevokeCertificate", s.revokeCertificate).
			Needs(adminCredentials),
		api.Unary(v1.AuthService_ListRevokedCertificates_FullMethodName, "ListRevokedCertificates", s.listRevoked).
			Needs(adminCredentials),
	}
}

// Start keeps the guard's cache of credentials current until the gateway stops.
func (s *Credentials) Start() {
	if s.Guard != nil {
		s.Life.Run(func(ctx context.Context) { s.Guard.Run(ctx, s.load) })
	}
}

func withKeyID(req, res any) string {
	if created, ok := res.(*v1.CreateKeyResponse); ok {
		return fmt.Sprintf("id:%q %v", created.GetKey().GetId(), req)
	}
	return fmt.Sprint(req)
}

// whoAmI is AuthService.WhoAmI.
func (s *Credentials) whoAmI(ctx context.Context, _ *v1.WhoAmIRequest) (*v1.WhoAmIResponse, error) {
	p := api.CallerOf(ctx).Principal
	out := &v1.WhoAmIResponse{Principal: p.String(), DisplayName: p.DisplayName, Credential: p.ID,
		ExpireTime: timeOf(p.Expires)}
	for _, role := range p.Roles {
		out.Roles = append(out.Roles, role.String())
	}
	return out, nil
}

// createKey is AuthService.CreateKey.
func (s *Credentials) createKey(ctx context.Context, req *v1.CreateKeyRequest) (*v1.CreateKeyResponse, error) {
	if !keyName.MatchString(req.GetName()) {
		return nil, answer.Invalid(answer.InvalidKey, "name", "must be 1 to 64 letters, digits, '.', '_', '@' and '-'")
	}
	if r := s.checkRoles(ctx, req.GetRoles()); r != nil {
		return nil, r
	}
	now := s.Guard.Now()
	id, token, hash := auth.NewToken()
	key := &v1.ApiKey{Id: id, Name: req.GetName(), Roles: req.GetRoles(), RateLimit: req.GetRateLimit(),
		CreateTime: timestamppb.New(now), Creator: answer.Text(api.CallerOf(ctx).Principal.String(), 256)}
	if ttl := req.GetTtl(); ttl != nil {
		if !ttl.IsValid() || ttl.AsDuration() <= 0 || ttl.AsDuration() > maxKeyTTL {
			return nil, answer.Invalid(answer.InvalidKey, "ttl", "must be positive and at most 100 years")
		}
		key.ExpireTime = timestamppb.New(now.Add(ttl.AsDuration()))
	}
	out := &v1.CreateKeyResponse{Key: &v1.ApiKey{}, Token: token}
	return out, s.apply(ctx, &authv1.StoredKey{Key: key, Hash: hash}, out.Key)
}

// checkRoles also refuses unknown kinds and streams, which are most likely typing errors.
func (s *Credentials) checkRoles(ctx context.Context, texts []string) *answer.Refusal {
	roles, err := auth.ParseRoles(texts)
	if err != nil {
		return answer.Invalid(answer.InvalidKey, "roles", "%v", err)
	}
	for _, role := range roles {
		var r *answer.Refusal
		switch {
		case role.Kind != "":
			_, r = s.Intake.Kind("roles", role.Kind)
		case role.Stream != "" && role.Action != auth.Admin: // an admin may create the topic later
			r = s.checkStream(ctx, role.Stream)
		}
		if r != nil {
			return r
		}
	}
	return nil
}

// checkStream refuses a name that is neither a topic nor a stream of kinds.
func (s *Credentials) checkStream(ctx context.Context, name string) *answer.Refusal {
	if !s.Broker.Available() {
		return s.Kinds.CheckStream(name)
	}
	if _, err := s.Broker.Source(ctx, name); err != nil {
		return answer.Of(err)
	}
	return nil
}

// listKeys is AuthService.ListKeys.
func (s *Credentials) listKeys(ctx context.Context, _ *v1.ListKeysRequest) (*v1.ListKeysResponse, error) {
	state, err := s.load(ctx)
	out := &v1.ListKeysResponse{}
	for _, stored := range state.GetKeys() {
		out.Keys = append(out.Keys, stored.GetKey())
	}
	return out, err
}

// revokeKey is AuthService.RevokeKey.
func (s *Credentials) revokeKey(ctx context.Context, req *v1.RevokeKeyRequest) (*v1.RevokeKeyResponse, error) {
	all, err := s.listKeys(ctx, nil)
	if err != nil {
		return nil, err
	}
	// An unknown id is neither journaled nor quoted: it may be a token.
	if !slices.ContainsFunc(all.GetKeys(), func(k *v1.ApiKey) bool { return k.GetId() == req.GetId() }) {
		return nil, answer.InvalidCode(codes.NotFound, answer.UnknownKey, "id", "no API key has this id")
	}
	out := &v1.RevokeKeyResponse{Key: &v1.ApiKey{}}
	return out, s.apply(ctx, &authv1.KeyRevoked{Id: req.GetId()}, out.Key)
}

// revokeCertificate is AuthService.RevokeCertificate.
func (s *Credentials) revokeCertificate(
	ctx context.Context, req *v1.RevokeCertificateRequest,
) (*v1.RevokeCertificateResponse, error) {
	fingerprint, err := auth.ParseFingerprint(req.GetFingerprint())
	if err != nil {
		return nil, answer.Invalid(answer.InvalidFingerprint, "fingerprint", "%v", err)
	}
	if p := api.CallerOf(ctx).Principal; p.Type == auth.Certificate && p.ID == fingerprint {
		return nil, answer.Invalid(answer.InvalidFingerprint, "fingerprint",
			"this is the caller's own certificate; to avoid a lockout, revoke it with another admin credential")
	}
	out := &v1.RevokeCertificateResponse{Certificate: &v1.RevokedCertificate{}}
	return out, s.apply(ctx, &authv1.CertificateRevoked{Fingerprint: fingerprint}, out.Certificate)
}

// listRevoked is AuthService.ListRevokedCertificates.
func (s *Credentials) listRevoked(
	ctx context.Context, _ *v1.ListRevokedCertificatesRequest,
) (*v1.ListRevokedCertificatesResponse, error) {
	state, err := s.load(ctx)
	return &v1.ListRevokedCertificatesResponse{Certificates: state.GetRevokedCertificates()}, err
}

type decodedRegistry struct {
	wire  []byte
	state *authv1.Registry
}

// load returns the current state, which the caller must not change. It is empty if the catalog lacks the kind.
func (s *Credentials) load(ctx context.Context) (*authv1.Registry, error) {
	get, state := &actors.Get{Key: keyring.RegistryKey}, &authv1.Registry{}
	if get.Kind, _ = s.All.Kind(keyring.Kind.Name); get.Kind != nil {
		shard := s.Shards.Table().Shard("", keyring.Kind.Name, get.Key)
		if err := s.Shards.Fetch(ctx, shard, &actors.Read{Get: get}); err != nil {
			return nil, err
		}
	}
	if last := s.last.Load(); last != nil && slices.Equal(last.wire, get.State) {
		return last.state, nil
	}
	if err := proto.Unmarshal(get.State, state); err != nil {
		return nil, err
	}
	s.last.Store(&decodedRegistry{get.State, state})
	return state, nil
}

// apply journals an event and refreshes this node's cache.
func (s *Credentials) apply(ctx context.Context, event, reply proto.Message) error {
	if _, ok := s.All.Kind(keyring.Kind.Name); !ok {
		return api.AuthDisabled(api.MissingKind(keyring.Kind.Name))
	}
	if err := s.Ask(ctx, keyring.Kind.Name+"/"+keyring.RegistryKey, event, reply); err != nil {
		return err
	}
	s.Guard.Refresh(ctx)
	return nil
}
