package fraud

import (
	"strings"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/compute/learn"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

var scorerRef = grains.Ref{Kind: ScorerKind, Key: "0"}

func merchantRef(key string) grains.Ref { return grains.Ref{Kind: "merchant", Key: key} }

// AuthorizeLookups names what an account reads to decide. The scorer's read is linearizable, so that a policy applies
// everywhere after spreadDelay. It is required, because the empty state blocks nothing.
func AuthorizeLookups(_ string, e *accountv1.Authorize) []grains.Lookup {
	return []grains.Lookup{
		{Grain: scorerRef, MaxAge: copyAge, Required: true}, {Grain: merchantRef(e.Merchant), MaxAge: copyAge, Stale: true},
	}
}

var chargeLookups = []grains.Lookup{{Grain: scorerRef, MaxAge: copyAge, Timeout: 2 * time.Second}}

// ChargeLookups names what a merchant reads to score a charge. No caller waits, so it outlasts a usual failover.
func ChargeLookups(string, *merchantv1.Seen) []grains.Lookup { return chargeLookups }

// AssessAuthorize decides on an authorization request, given the account's features.
func AssessAuthorize(r *grains.Reader, e *accountv1.Authorize, account *feature.Vector) *fraudv1.Assessment {
	v, merchant := *account, grains.Other[*merchantv1.Merchant](r, merchantRef(e.Merchant))
	AddMerchantFeatures(&v, merchant.State, e.Currency, r.EventTime().UnixMicro())
	tx := authorization(r.Key(), e, &v)
	a, s := assessNow(r, tx, &v)
	attribute(a, s.Model, tx)
	a.AccountFeatures = account.List()
	a.ReportsStop = a.Outcome == decline && learn.ReportsStop(s.Charges, r.EventTime().UnixMicro())
	if merchant.Degraded {
		a.Unavailable = append(a.Unavailable, merchantRef(e.Merchant).String())
	}
	return a
}

// AssessCharge decides whether a charge raises an alert, and whether it goes to the trainer.
func AssessCharge(r *grains.Reader, merchant *merchantv1.Merchant, e *merchantv1.Seen) *fraudv1.Assessment {
	v, at := feature.Of(e.Features), r.EventTime().UnixMicro()
	AddMerchantFeatures(&v, merchant, e.Currency, at)
	tx := charge(r.Key(), e, &v)
	a, s := assessNow(r, tx, &v)
	if a.Outcome != approve {
		attribute(a, s.Model, tx)
	}
	a.Weight = learner.Preselect(s.Charges, ExampleID(e.Account, e.TransactionId), at, learn.Importance(a.Probability))
	return a
}

func assessNow(r *grains.Reader, tx *fraudv1.Score, v *feature.Vector) (*fraudv1.Assessment, *fraudv1.Scorer) {
	s := grains.Other[*fraudv1.Scorer](r, scorerRef)
	a := assess(s.State, tx)
	a.ScorerSeq, a.MerchantFeatures = s.Seq, v.Select(feature.OfMerchant)
	if s.Degraded {
		a.Unavailable = []string{ScorerGrain}
	}
	return a, s.State
}

// Authorization returns the transaction on which an account's assessment was made.
func Authorization(account string, e *accountv1.Authorize, a *fraudv1.Assessment) *fraudv1.Score {
	return authorization(account, e, Features(a.AccountFeatures, a))
}

// Charge returns the transaction on which a merchant's assessment was made. An assessment without an outcome, of a
// Seen that no account sent, has none.
func Charge(merchant string, e *merchantv1.Seen, a *fraudv1.Assessment) *fraudv1.Score {
	return charge(merchant, e, Features(e.Features, a))
}

// Features joins an account's features with the merchant's in an assessment.
func Features(account []float32, a *fraudv1.Assessment) *feature.Vector {
	v := feature.Of(account)
	v.Place(feature.OfMerchant, a.MerchantFeatures)
	return &v
}

func authorization(account string, e *accountv1.Authorize, v *feature.Vector) *fraudv1.Score {
	return &fraudv1.Score{
		TransactionId: e.TransactionId, Account: account, Merchant: e.Merchant, AmountCents: e.AmountCents,
		Currency: strings.ToUpper(strings.ToLower(e.Currency)), Features: v[:], FeatureVersion: feature.Version,
	}
}

func charge(merchant string, e *merchantv1.Seen, v *feature.Vector) *fraudv1.Score {
	return &fraudv1.Score{
		TransactionId: e.TransactionId, Account: e.Account, Merchant: merchant, AmountCents: e.AmountCents,
		Currency: e.Currency, Features: v[:], FeatureVersion: feature.Version,
	}
}

// Alert raises an alert for a live charge that would not be approved.
func Alert(t *grains.Turn, e *merchantv1.Seen, a *fraudv1.Assessment) {
	if a.Outcome != approve && !e.History {
		tx := Charge(t.Key(), e, a)
		alert(t, tx, a, tx.Features)
	}
}

// Unlabelled returns the example of a charge that its assessment preselected for the trainer.
func Unlabelled(id uint64, at int64, inputs *feature.Vector, a *fraudv1.Assessment) *fraudv1.Example {
	return &fraudv1.Example{
		Id: id, AtMicros: at, Features: inputs.Pack(nil, feature.Example),
		Weight: a.Weight, Importance: float32(learn.Importance(a.Probability)),
	}
}

// alert has the account publish, because subscribers identify the account by the grain of the message.
func alert(t *grains.Turn, tx *fraudv1.Score, a *fraudv1.Assessment, features []float32) {
	d := Decision(tx, a)
	t.Send("account/"+tx.Account, &accountv1.Suspected{Features: features, Alert: &accountv1.Alert{
		TransactionId: tx.TransactionId, Account: tx.Account, Merchant: tx.Merchant,
		AmountCents: tx.AmountCents, Currency: tx.Currency, ChargedAtMicros: t.EventTime().UnixMicro(),
		Score: d.Score, Reasons: d.Reasons, Decision: d,
	}})
}
