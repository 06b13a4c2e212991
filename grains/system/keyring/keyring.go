// Package keyring is the kind that stores the API keys and revoked certificates of a cluster.
package keyring

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// RegistryKey is the key of the only grain of [Kind].
const RegistryKey = "credentials"

// Every node reads the whole registry each second, so it must stay small.
const (
	maxKeys         = 1000
	maxKeyBytes     = 1 << 20
	maxCertificates = 10_000
)

// Kind stores API keys and revocations. It is part of every binary made by granary.Main, and the gateway hides it.
var Kind = grains.Kind[*authv1.Registry]{
	Name:    "granary.auth",
	Version: 1,
	Doc:     "hashes of API keys, and revoked certificates",
	Handlers: grains.Handlers[*authv1.Registry]{
		fromGateway(addKey), fromGateway(revokeKey), fromGateway(revokeCertificate),
	},
}

// fromGateway refuses sends, since a kind might send to an address that a client chose.
func fromGateway[S, E proto.Message](handle func(*grains.Turn, S, E) error) grains.Handler[S] {
	return grains.On(func(t *grains.Turn, s S, e E) error {
		if _, sent := t.Sender(); sent {
			return grains.Reject("credentials can be changed only through AuthService")
		}
		return handle(t, s, e)
	})
}

func findKey(r *authv1.Registry, id string) *granaryv1.ApiKey {
	for _, stored := range r.GetKeys() {
		if stored.GetKey().GetId() == id {
			return stored.GetKey()
		}
	}
	return nil
}

func full(keys []*authv1.StoredKey) bool {
	return len(keys) >= maxKeys || proto.Size(&authv1.Registry{Keys: keys}) >= maxKeyBytes
}

func addKey(t *grains.Turn, r *authv1.Registry, e *authv1.StoredKey) error {
	if e.GetKey() == nil || findKey(r, e.GetKey().GetId()) != nil {
		return grains.Reject("the key's id is missing or taken")
	}
	keys := r.GetKeys()
	if full(keys) {
		keys = slices.DeleteFunc(slices.Clone(keys), func(s *authv1.StoredKey) bool {
			expires := s.GetKey().GetExpireTime()
			return s.GetKey().GetRevokeTime() != nil || expires != nil && expires.AsTime().Before(t.Now())
		})
	}
	if full(keys) {
		return grains.Reject("the cluster is at its limit of 1,000 API keys or 1 MiB; revoke unused keys")
	}
	r.Keys = append(keys, proto.CloneOf(e))
	t.Reply(e.GetKey())
	return nil
}

func revokeKey(t *grains.Turn, r *authv1.Registry, e *authv1.KeyRevoked) error {
	key := findKey(r, e.GetId())
	if key == nil {
		return grains.Reject("no key has this id")
	}
	if key.RevokeTime == nil {
		key.RevokeTime = timestamppb.New(t.Now())
	}
	t.Reply(key)
	return nil
}

func revokeCertificate(t *grains.Turn, r *authv1.Registry, e *authv1.CertificateRevoked) error {
	for _, c := range r.GetRevokedCertificates() {
		if c.GetFingerprint() == e.GetFingerprint() {
			t.Reply(c)
			return nil
		}
	}
	if len(r.GetRevokedCertificates()) >= maxCertificates {
		return grains.Reject("the cluster is at its limit of 10,000 revoked certificates; replace the CA instead")
	}
	c := &granaryv1.RevokedCertificate{Fingerprint: e.GetFingerprint(), RevokeTime: timestamppb.New(t.Now())}
	r.RevokedCertificates = append(r.RevokedCertificates, c)
	t.Reply(c)
	return nil
}
