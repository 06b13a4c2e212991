package backup

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/keyring"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
)

var credentialsGrain = grains.Ref{Kind: keyring.Kind.Name, Key: keyring.RegistryKey}

func (w *restoration) credentials() (*authv1.Registry, error) {
	registry := &authv1.Registry{}
	return registry, w.readState(keyring.Kind.MustDefine(), keyring.RegistryKey, registry)
}

// keepRevocations journals the revocations of a later registry, so that they are in force before the first request.
// A full registry drops its revoked keys, so a key that is missing from one of the same timeline is revoked too.
func (w *restoration) keepRevocations(later *authv1.Registry, sameTimeline bool) error {
	restored, err := w.credentials()
	if err != nil {
		return err
	}
	var events []proto.Message
	revoked := map[string]bool{}
	for _, k := range later.Keys {
		revoked[k.GetKey().GetId()] = k.GetKey().GetRevokeTime() != nil
	}
	for _, k := range restored.Keys {
		id := k.GetKey().GetId()
		isRevoked, known := revoked[id]
		if k.GetKey().GetRevokeTime() == nil && (isRevoked || !known && sameTimeline) {
			events = append(events, &authv1.KeyRevoked{Id: id})
			w.result.RevokedKeys = append(w.result.RevokedKeys, id)
		}
	}
	clear(revoked)
	for _, c := range restored.RevokedCertificates {
		revoked[c.Fingerprint] = true
	}
	for _, c := range later.RevokedCertificates {
		if !revoked[c.Fingerprint] {
			events = append(events, &authv1.CertificateRevoked{Fingerprint: c.Fingerprint})
			w.result.RevokedCertificates = append(w.result.RevokedCertificates, c.Fingerprint)
		}
	}
	err = w.runTurns(keyring.Kind.MustDefine(), keyring.RegistryKey, events)
	if err != nil {
		return fmt.Errorf("cannot repeat a revocation: %w", err)
	}
	return nil
}
