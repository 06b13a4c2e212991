package retention

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	retentionv1 "github.com/granary-dev/granary/proto/granary/retention/v1"
)

// The only grain of [Kind].
const (
	kindName    = "granary.retention"
	RegistryKey = "policies"
	Grain       = kindName + "/" + RegistryKey
)

// Every shard leader reads all policies before each pass.
const maxPolicies = 10_000

// Kind stores the policies. It is part of every binary made by granary.Main, and the gateway hides it. Its only event
// is a [Policy], and the reply is the policy that it replaced.
var Kind = grains.Kind[*retentionv1.Registry]{
	Name:     kindName,
	Version:  1,
	Doc:      "retention policies",
	Handlers: grains.Handlers[*retentionv1.Registry]{grains.On(setPolicy)},
}

func setPolicy(t *grains.Turn, r *retentionv1.Registry, p *Policy) error {
	// An application's kind might send to an address that a client chose.
	if from, sent := t.Sender(); sent && (!strings.HasPrefix(from.Kind, "granary.") || p.GetKind() != "") {
		return grains.Reject("this policy can be changed only through RetentionService")
	}
	if err := Validate(p); err != nil {
		return grains.Reject(err.Error())
	}
	if p.GetExpireBefore().AsTime().After(t.Now()) {
		return grains.Reject("the expiry time is in the future")
	}
	i, found := slices.BinarySearchFunc(r.GetPolicies(), p, func(a, b *Policy) int {
		return cmp.Or(cmp.Compare(a.GetStream(), b.GetStream()), cmp.Compare(a.GetKind(), b.GetKind()))
	})
	switch {
	case found:
		t.Reply(r.Policies[i])
		r.Policies = slices.Delete(r.Policies, i, i+1)
	case len(r.Policies) >= maxPolicies && !Forever(p):
		return grains.Reject("the cluster is at its limit of 10,000 retention policies; remove unused ones")
	default:
		t.Reply(&Policy{Kind: p.GetKind(), Stream: p.GetStream()})
	}
	if !Forever(p) {
		r.Policies = slices.Insert(r.Policies, i, proto.CloneOf(p))
	}
	return nil
}
