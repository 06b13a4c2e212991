package replay

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

const (
	accountKind  = "account"
	merchantKind = "merchant"

	authorizeType = "granary.account.v1.Authorize"
	chargedType   = "granary.account.v1.Charged"
	labelledType  = "granary.account.v1.Labelled"
	seenType      = "granary.merchant.v1.Seen"
	flaggedType   = "granary.merchant.v1.Flagged"
	verifiedType  = "granary.merchant.v1.Verified"
	exampleType   = "granary.fraud.v1.Example"
)

// ledger is one grain's share of a backtest.
type ledger struct {
	Backtest
	transactions transactions
}

// occasion is what a decision was made for.
type occasion uint8

const (
	authorization occasion = iota
	charge
	importedCharge // raises no alert
)

// readsAssessments reports whether the fold backtests a kind whose records are enough, without their state.
func (f *fold) readsAssessments() bool { return f.Policy != nil && f.Kind.Name != fraud.ScorerKind }

// reassess applies the policy to the assessment in a record of an account or merchant, and notes the record's label.
func (f *fold) reassess(g *grain, r *entry.Record) error {
	if !rerun.IsEvent(r) {
		return nil
	}
	if g.Events++; r.Type == entry.Void {
		return nil
	}
	switch value := r.Value(); {
	case r.Event == chargedType || r.Event == labelledType:
		return f.noteLabel(g, r)
	case r.Event == authorizeType && value != nil:
		e, a := &accountv1.Authorize{}, &fraudv1.Assessment{}
		if err := cmp.Or(e.UnmarshalVT(r.Payload), a.UnmarshalVT(value)); err != nil {
			return err
		}
		f.applyPolicy(g, authorization, fraud.Authorization(g.key, e, a), a)
	case r.Event == seenType && len(value) > 0: // the value is empty if no account sent features
		e, a := &merchantv1.Seen{}, &fraudv1.Assessment{}
		if err := cmp.Or(e.UnmarshalVT(r.Payload), a.UnmarshalVT(value)); err != nil || !f.inPart(accountKind, e.Account) {
			return err
		}
		on := charge
		if e.History {
			on = importedCharge
		}
		f.applyPolicy(g, on, fraud.Charge(g.key, e, a), a)
	}
	return nil
}

func (f *fold) applyPolicy(g *grain, on occasion, tx *fraudv1.Score, a *fraudv1.Assessment) {
	before := verdictOf(a)
	fraud.Apply(f.Policy, tx, a)
	f.compareDecisions(g, on, tx, before, verdictOf(a))
}

// noteLabel takes a label from the sends of an account's turn. Unlike the event, they show that it was the latest, and
// that it belongs to a scored charge or attempt. An early label is sent again by its charge.
func (f *fold) noteLabel(g *grain, r *entry.Record) error {
	var label transaction
	for i := range r.Effects {
		var err error
		switch e := &r.Effects[i]; e.Event {
		case verifiedType:
			label = transaction{labelled: true}
		case flaggedType:
			var flag merchantv1.Flagged
			if err = flag.UnmarshalVT(e.Payload); flag.Withdrawn || len(flag.Features) > 0 {
				label = transaction{labelled: true, fraud: !flag.Withdrawn}
			}
		case exampleType:
			var attempt fraudv1.Example
			err = attempt.UnmarshalVT(e.Payload)
			label = transaction{labelled: true, fraud: attempt.Label == fraudv1.Label_LABEL_FRAUD}
		}
		if err != nil {
			return err
		}
	}
	if !label.labelled {
		return nil
	}
	var event interface {
		UnmarshalVT([]byte) error
		GetTransactionId() string
	} = &accountv1.Labelled{}
	if r.Event == chargedType {
		event = &accountv1.Charged{}
	}
	if err := event.UnmarshalVT(r.Payload); err != nil {
		return err
	}
	id := fraud.ExampleID(g.key, event.GetTransactionId())
	_, elsewhere := f.flagged[id]
	if _, here := g.ledger.transactions[id]; here || elsewhere || label.fraud {
		g.ledger.transactions.add(id, label)
	}
	return nil
}

// rescore runs a scorer's turn with the new policy in its state. Scorers decided for earlier versions of the account
// and merchant kinds, and journaled no assessment.
func (f *fold) rescore(g *grain, lineage uint64, r *entry.Record) {
	var tx *fraudv1.Score
	run := func(e *grains.EventType, in grains.Input, state, event proto.Message) grains.Outcome {
		if scorer, ok := state.(*fraudv1.Scorer); ok {
			scorer.Policy = &fraudv1.ActivePolicy{Policy: f.Policy}
		}
		tx, _ = event.(*fraudv1.Score)
		return f.runner(e, in, state, event)
	}
	out, err := rerun.Apply(run, f.Kind, g.state, nil, lineage, r)
	if err != nil {
		f.fail(g, err)
		return
	}
	if g.Events++; out.Err != nil || tx == nil || !f.inPart(accountKind, tx.Account) {
		return
	}
	on := authorization
	if tx.Token == "" {
		on = charge
	}
	f.compareDecisions(g, on, tx, verdictIn(r.Effects), verdictIn(f.journaled(out.Effects)))
}

// verdict is the part of a decision that a report shows.
type verdict struct {
	outcome     accountv1.Outcome
	rule        string
	reasons     []accountv1.Reason
	unavailable []string
}

func (v verdict) flags() bool { return v.outcome != accountv1.Outcome_OUTCOME_APPROVE }

func verdictOf(a *fraudv1.Assessment) verdict {
	return verdict{a.Outcome, a.Rule, []accountv1.Reason{a.Reason}, a.Unavailable}
}

// verdictIn finds a scorer's answer to an authorization, or the decision in a charge's alert. A charge without an alert
// was approved.
func verdictIn(effects []entry.Effect) verdict {
	for i := range effects {
		d := &accountv1.Decision{}
		switch e, s := &effects[i], (&accountv1.Suspected{}); {
		case len(e.Token) > 0 && d.UnmarshalVT(e.Payload) == nil:
		case e.Kind == accountKind && s.UnmarshalVT(e.Payload) == nil:
			d = s.GetAlert().GetDecision()
		default:
			continue
		}
		return verdict{outcome: d.GetOutcome(), rule: d.GetRule(), reasons: d.GetReasons()}
	}
	return verdict{outcome: accountv1.Outcome_OUTCOME_APPROVE}
}

func (f *fold) compareDecisions(g *grain, on occasion, tx *fraudv1.Score, before, after verdict) {
	event, decisions := "charge", &g.ledger.Charges
	if on == authorization {
		event, decisions = "authorization", &g.ledger.Authorizations
	}
	decisions.of(before.outcome).Before++
	decisions.of(after.outcome).After++
	if before.flags() || after.flags() {
		id := fraud.ExampleID(tx.Account, tx.TransactionId)
		g.ledger.transactions.add(id, transaction{before: before.flags(), after: after.flags()})
	}
	if before.outcome == after.outcome {
		return
	}
	decisions.Changed++
	g.DifferingEvents++
	if on == charge {
		alert := Difference{Subject: Subject{Message, "fraud.alerts"}}
		switch {
		case !before.flags():
			alert.Added = 1
		case !after.flags():
			alert.Removed = 1
		default:
			alert.Changed = 1
		}
		g.differences.add(alert)
	}
	if e := f.example(g, Subject{Decision, event}); e != nil {
		e.Recorded, e.Replayed = before.render(), after.render()
		e.Note = fmt.Sprintf("transaction %s of account/%s at merchant/%s, %s", strconv.Quote(tx.TransactionId), tx.Account,
			tx.Merchant, strings.TrimSpace(fmt.Sprint(tx.AmountCents, " cents ", tx.Currency)))
		if len(before.unavailable) > 0 {
			e.Note += "; degraded, without " + strings.Join(before.unavailable, " and ")
		}
	}
}

func (v verdict) render() *structpb.Struct {
	var list string
	for _, reason := range v.reasons {
		if name, ok := strings.CutSuffix(strings.TrimPrefix(reason.String(), "REASON_"), "_LIST"); ok {
			list = strings.ToLower(name)
		}
	}
	outcome := strings.ToLower(strings.TrimPrefix(v.outcome.String(), "OUTCOME_"))
	return texts("outcome", outcome, "rule", v.rule, "list", list)
}
