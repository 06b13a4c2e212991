package replay

import (
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/fraud"
	"github.com/granary-dev/granary/internal/kinds/rerun"
	"github.com/granary-dev/granary/persistence/entry"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Pair is a count under the recorded policies and under the new one.
type Pair struct {
	Before uint64 `json:"before"`
	After  uint64 `json:"after"`
}

func (p *Pair) add(o Pair) { p.Before, p.After = p.Before+o.Before, p.After+o.After }

// Decisions counts the outcomes of one type of event.
type Decisions struct {
	Approve Pair `json:"approve"`
	Review  Pair `json:"review"`
	Decline Pair `json:"decline"`
	// Changed decisions have another outcome.
	Changed uint64 `json:"changed"`
}

func (d *Decisions) of(o accountv1.Outcome) *Pair {
	switch o {
	case accountv1.Outcome_OUTCOME_REVIEW:
		return &d.Review
	case accountv1.Outcome_OUTCOME_DECLINE:
		return &d.Decline
	default:
		return &d.Approve
	}
}

func (d *Decisions) add(o Decisions) {
	d.Approve.add(o.Approve)
	d.Review.add(o.Review)
	d.Decline.add(o.Decline)
	d.Changed += o.Changed
}

// Backtest compares a fraud policy with the recorded decisions.
type Backtest struct {
	Authorizations Decisions `json:"authorizations"`
	Charges        Decisions `json:"charges"`
	// The rest counts transactions by their latest label. One is flagged unless all its decisions approved it.
	Frauds            uint64 `json:"frauds"`
	FraudsCaught      Pair   `json:"fraudsCaught"`
	GenuineFlagged    Pair   `json:"genuineFlagged"`
	UnlabelledFlagged Pair   `json:"unlabelledFlagged"`
}

// Add adds the counts of another part.
func (b *Backtest) Add(o *Backtest) {
	b.Authorizations.add(o.Authorizations)
	b.Charges.add(o.Charges)
	b.Frauds += o.Frauds
	b.FraudsCaught.add(o.FraudsCaught)
	b.GenuineFlagged.add(o.GenuineFlagged)
	b.UnlabelledFlagged.add(o.UnlabelledFlagged)
}

// ledger joins the decisions of one scorer with their labels. It holds only flagged and fraudulent transactions.
type ledger struct {
	Backtest
	transactions map[uint64]transaction
	policy       *fraudv1.ActivePolicy
}

type transaction struct{ before, after, labelled, fraud bool }

func (l *ledger) total() *Backtest {
	b := l.Backtest
	for _, t := range l.transactions {
		flagged := &b.UnlabelledFlagged
		if t.fraud {
			b.Frauds++
			flagged = &b.FraudsCaught
		} else if t.labelled {
			flagged = &b.GenuineFlagged
		}
		if t.before {
			flagged.Before++
		}
		if t.after {
			flagged.After++
		}
	}
	return &b
}

// backtest runs a scorer's turn with the new policy in its state. Models and features stay as they were recorded.
func (f *fold) backtest(g *grain, lineage uint64, r *entry.Record) {
	if g.ledger == nil {
		g.ledger = &ledger{transactions: map[uint64]transaction{}, policy: &fraudv1.ActivePolicy{Policy: f.Policy}}
	}
	var event proto.Message
	run := func(e *grains.EventType, in grains.Input, state, msg proto.Message) grains.Outcome {
		if scorer, ok := state.(*fraudv1.Scorer); ok {
			event, scorer.Policy = msg, g.ledger.policy
		}
		return f.runner(e, in, state, msg)
	}
	out, err := rerun.Apply(run, f.Kind, g.state, lineage, r)
	if err != nil {
		f.fail(g, err)
		return
	}
	if g.Events++; out.Err != nil {
		return
	}
	switch e := event.(type) {
	case *fraudv1.Score:
		f.compareDecisions(g, e, decisionIn(r.Effects), decisionIn(f.journaled(out.Effects)))
	case *fraudv1.Example:
		if t, kept := g.ledger.transactions[e.Id]; kept || e.Label == fraudv1.Label_LABEL_FRAUD {
			t.labelled, t.fraud = true, e.Label == fraudv1.Label_LABEL_FRAUD
			g.ledger.transactions[e.Id] = t
		}
	}
}

// approved is the decision on a charge that raised no alert.
var approved = &accountv1.Decision{Outcome: accountv1.Outcome_OUTCOME_APPROVE, Approved: true}

// decisionIn finds the answer to an authorization, or the decision in a charge's alert.
func decisionIn(effects []entry.Effect) *accountv1.Decision {
	for i := range effects {
		switch e := &effects[i]; {
		case len(e.Token) > 0:
			if d := new(accountv1.Decision); d.UnmarshalVT(e.Payload) == nil {
				return d
			}
		case e.Kind == "account":
			if s := new(accountv1.Suspected); s.UnmarshalVT(e.Payload) == nil {
				return s.GetAlert().GetDecision()
			}
		}
	}
	return approved
}

func (f *fold) compareDecisions(g *grain, s *fraudv1.Score, before, after *accountv1.Decision) {
	l, event, decisions := g.ledger, "authorization", &g.ledger.Authorizations
	if s.Token == "" {
		event, decisions = "charge", &l.Charges
	}
	decisions.of(before.GetOutcome()).Before++
	decisions.of(after.GetOutcome()).After++
	if !before.GetApproved() || !after.GetApproved() {
		id := fraud.ExampleID(s.Account, s.TransactionId)
		t := l.transactions[id]
		t.before, t.after = t.before || !before.GetApproved(), t.after || !after.GetApproved()
		l.transactions[id] = t
	}
	if before.GetOutcome() == after.GetOutcome() {
		return
	}
	decisions.Changed++
	g.DifferingEvents++
	if s.Token == "" {
		alert := Difference{Subject: Subject{Message, "fraud.alerts"}}
		switch {
		case before.GetApproved():
			alert.Added = 1
		case after.GetApproved():
			alert.Removed = 1
		default:
			alert.Changed = 1
		}
		g.differences.add(alert)
	}
	if e := f.example(g, Subject{Decision, event}); e != nil {
		e.Recorded, e.Replayed = renderDecision(before), renderDecision(after)
		e.Note = fmt.Sprintf("transaction %s of account/%s at merchant/%s, %s", strconv.Quote(s.TransactionId), s.Account,
			s.Merchant, strings.TrimSpace(fmt.Sprint(s.AmountCents, " cents ", s.Currency)))
	}
}

func renderDecision(d *accountv1.Decision) *structpb.Struct {
	var list string
	for _, reason := range d.GetReasons() {
		if name, ok := strings.CutSuffix(strings.TrimPrefix(reason.String(), "REASON_"), "_LIST"); ok {
			list = strings.ToLower(name)
		}
	}
	outcome := strings.ToLower(strings.TrimPrefix(d.GetOutcome().String(), "OUTCOME_"))
	return texts("outcome", outcome, "rule", d.GetRule(), "list", list)
}
