package replay

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/grains/account/fraud"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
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

// backtest reads the decisions on charges, and then the accounts, which have the other decisions and all labels. A
// part is a share of the accounts, whose charges may be at any merchant or scorer.
func backtest(ctx context.Context, source Source, o Options) (*Report, error) {
	// All passes end at the same entries, so that no label is seen without its decision.
	everything, err := source.Ranges(ctx, accountKind, Part{}.Hashes())
	if err != nil {
		return nil, err
	}
	report, kinds := newReport(&o), []string{fraud.ScorerKind, merchantKind, accountKind}
	for i, name := range kinds {
		pass := o
		if pass.Kind, _ = o.Catalog.Kind(name); pass.Kind == nil {
			return nil, fmt.Errorf("a backtest needs the kind %q, which this binary lacks", name)
		}
		if pass.flagged = report.transactions; o.Progress != nil {
			pass.Progress = func(p Progress) {
				o.Progress(Progress{report.Events + p.Events, (float64(i) + p.Done) / float64(len(kinds))})
			}
		}
		ranges := everything
		if name == accountKind {
			ranges = clipRanges(everything, o.Part.Hashes())
		}
		found, err := foldRanges(ctx, source, pass, ranges)
		if err != nil {
			return nil, err
		}
		report.add(found, o.Examples)
	}
	report.Backtest.countLabels(report.transactions)
	report.transactions = nil
	return report, nil
}

func clipRanges(all []Range, within Hashes) (clipped []Range) {
	for _, r := range all {
		var ok bool
		if r.Hashes, ok = within.clip(r.Hashes); ok {
			clipped = append(clipped, r)
		}
	}
	return clipped
}

// transaction is what its decisions flagged, and its latest label.
type transaction struct{ before, after, labelled, fraud bool }

// transactions are keyed by [fraud.ExampleID]. Only flagged and fraudulent ones are kept.
type transactions map[uint64]transaction

// add joins what is known about a transaction. A label replaces the earlier one.
func (all *transactions) add(id uint64, t transaction) {
	if *all == nil {
		*all = transactions{}
	}
	known := (*all)[id]
	if known.before, known.after = known.before || t.before, known.after || t.after; t.labelled {
		known.labelled, known.fraud = true, t.fraud
	}
	(*all)[id] = known
}

func (all *transactions) merge(other transactions) {
	for id, t := range other {
		all.add(id, t)
	}
}

func (b *Backtest) countLabels(all transactions) {
	for _, t := range all {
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
}
