package fraud_test

import (
	"crypto/sha256"
	"fmt"
	"math"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/grainstest"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// earlierBank runs the versions in which scorers decided. upgrade moves some kinds to their newest version.
func earlierBank(t *testing.T) (b *bank, upgrade func(kinds ...string)) {
	return bankOf(t, map[string]uint32{"account": 3, "merchant": 2, "granary.policy": 2})
}

// bankOf runs some versions, and the oldest of the other kinds.
func bankOf(t *testing.T, versions map[string]uint32) (b *bank, upgrade func(kinds ...string)) {
	newest, running := map[string]*grains.Definition{}, map[string]*grains.Definition{}
	var kinds []*grains.Definition
	for _, kind := range append(fraud.Kinds(), account.Kind.MustDefine(), merchant.Kind.MustDefine()) {
		old := *kind.AtLeast(versions[kind.Name])
		newest[kind.Name], running[kind.Name], kinds = kind, &old, append(kinds, &old)
	}
	return &bank{T: t, Cluster: grainstest.NewCluster(t, kinds...)}, func(names ...string) {
		for _, name := range names {
			*running[name] = *newest[name]
		}
	}
}

func TestUpgrade(t *testing.T) {
	b, upgrade := earlierBank(t)
	b.nightFrauds(true)
	b.wantLearned(true)
	b.wantDigest(fraud.ScorerOf("1"), "4e9d1ce7bd1a6794")
	alerts := sha256.New()
	for _, alert := range b.Stream("fraud.alerts") {
		data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(alert)
		alerts.Write(data)
	}
	b.want("digest of the alerts", "26f56adfbf2f16e6", fmt.Sprintf("%.8x", alerts.Sum(nil)))
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{BlockedAccounts: []string{"blocked"}})
	var ids []string
	for range 20 {
		ids = append(ids, b.charge("a", "m", 500, -day))
	}
	labelled := func() (n int) {
		for _, e := range b.trainer().Charges {
			if e.AtMicros == today.Add(-day).UnixMicro() && e.Label == fraudv1.Label_LABEL_GENUINE {
				n++
			}
		}
		return n
	}

	upgrade("account", "merchant", "granary.policy", "granary.scorer", "granary.trainer")
	b.wantLearned(true)
	b.want("the policy applies", "false", b.ask("blocked", "m", 1, 0).Approved)
	b.charge("a", "m", 500, 0) // widens the ledger and the history
	b.label("a", ids[0], true, 0)
	var v feature.Vector
	for _, e := range b.trainer().Frauds {
		if e.Id == fraud.ExampleID("a", ids[0]) {
			v.Unpack(e.Features, feature.Example)
		}
	}
	b.want("an old charge's inputs", "500 true true", v[feature.Amount],
		math.IsNaN(float64(v[feature.Spent7d])), math.IsNaN(float64(v[feature.MerchantAgeHours])))
	before := labelled()
	for _, id := range ids[1:] {
		b.label("a", id, false, 0)
	}
	b.want("labels reach old examples", "true", labelled() > before)

	b.nightFrauds(true)
	b.wantLearned(true)
	b.want("the model's features", "2", b.trainer().Model.GetFeatureVersion())
}

// The trainer has the states that its journal recorded.
func TestTrainerOfVersionTwo(t *testing.T) {
	b, upgrade := bankOf(t, map[string]uint32{"granary.trainer": 2})
	upgrade("account", "merchant", "granary.policy", "granary.scorer", "granary.monitor")
	b.nightFrauds(true)
	b.wantLearned(true)
	b.wantDigest(fraud.ScorerGrain, "61fbec1a6a3c7291")
}
