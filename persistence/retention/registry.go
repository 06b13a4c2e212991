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

// Kind stores the policies and the confirmed time. It is part of every binary made by granary.Main, and the gateway
// hides it. The reply to a [Policy] is the policy that it replaced.
var Kind = grains.Kind[*retentionv1.Registry]{
	Name:     kindName,
	Version:  3,
	Doc:      "retention policies",
	Handlers: handlers,
	Earlier:  []grains.Logic[*retentionv1.Registry]{{Version: 1, Handlers: handlers}, {Version: 2, Handlers: handlers}},
}

var handlers = grains.Handlers[*retentionv1.Registry]{grains.On(setPolicy), grains.On(confirm)}

// confirm ignores the turn's time, because journal time stays ahead after a wrong clock was corrected.
func confirm(t *grains.Turn, r *retentionv1.Registry, e *retentionv1.Confirm) error {
	if _, sent := t.Sender(); sent {
		return grains.Reject("retention can be resumed only through RetentionService")
	}
	if r.Confirmed == e.From {
		r.Confirmed = e.To
	}
	return nil
}

func setPolicy(t *grains.Turn, r *retentionv1.Registry, p *Policy) error {
	// An application's kind might send to an address that a client chose.
	if from, sent := t.Sender(); sent && (!strings.HasPrefix(from.Kind, "granary.") || p.GetKind()+p.GetApp() != "") {
		return grains.Reject("this policy can be changed only through RetentionService")
	}
	if err := Validate(p); err != nil {
		return grains.Reject(err.Error())
	}
	if p.GetExpireBefore().AsTime().After(t.Now()) {
		return grains.Reject("the expiry time is in the future")
	}
	i, found := slices.BinarySearchFunc(r.GetPolicies(), p, func(a, b *Policy) int {
		return cmp.Or(cmp.Compare(a.GetStream(), b.GetStream()), cmp.Compare(a.GetKind(), b.GetKind()),
			cmp.Compare(a.GetApp(), b.GetApp()))
	})
	switch {
	case found:
		t.Reply(r.Policies[i])
		r.Policies = slices.Delete(r.Policies, i, i+1)
	case len(r.Policies) >= maxPolicies && !Forever(p):
		return grains.Reject("the cluster is at its limit of 10,000 retention policies; remove unused ones")
	default:
		t.Reply(&Policy{Kind: p.GetKind(), Stream: p.GetStream(), App: p.GetApp()})
	}
	if !Forever(p) {
		r.Policies = slices.Insert(r.Policies, i, proto.CloneOf(p))
	}
	return nil
}
