package lives

import (
	"cmp"
	"slices"
	"time"
)

// maturity is the age at which a payment without the label fraud counts as genuine.
const maturity = 72 * time.Hour

// label is the definition of a label.
type label struct {
	name                      string
	aliased, final, wrongPath bool
	// With unlessFailed, final is that of the label failed.
	unlessFailed bool
}

func (a *App) label(name string) label {
	unless := name == "fraud" && a.FraudUnlessFailed
	return label{name: name, final: (name == "failed" || unless) && a.FinalFailures, unlessFailed: unless,
		wrongPath: (name == "fraud" || name == "disputed") && a.WrongPath, aliased: a.Aliases && name != ""}
}

func (l label) declaration() string {
	switch {
	case l.unlessFailed:
		return label{name: l.name}.declaration() + ", unless: failed"
	case l.name == "fraud":
		return "by: dispute.pay, value: lost, otherwise: false, after: 3d"
	case l.name == "disputed":
		return "by: dispute.pay, amount: dispute.cents"
	case l.name == "refunded":
		return "by: refund.pay, value: total > 0, amount: refund.total, running: true"
	case l.final:
		return "by: update.pay, where: status == 'failed'"
	}
	return `by: update.pay, where: "status in ['failed', 'ok']", value: status == 'failed'`
}

// says returns the value that an event gives the label, if any.
func (l label) says(e Event) (value, ok bool) {
	isDispute := e.Type == "dispute" && !l.wrongPath
	switch l.name {
	case "fraud":
		return e.Fraud, isDispute || e.Type == "fraud_label"
	case "disputed":
		return true, isDispute
	case "refunded":
		return e.Cents > 0, e.Type == "refund"
	case "failed":
		return e.Status == "failed", e.Status == "failed" || e.Status == "ok" && !l.final
	}
	return false, false
}

// verdict is the state of one payment's label.
type verdict struct {
	known, value bool
	amount       int
	at           time.Duration
	// void says that the payment has failed, which keeps it from counting as false.
	void bool
	// fromColumn says that the value is from the label column of a file.
	fromColumn bool
}

// verdict applies the news of a payment that a reader knows, in order of time and then of arrival.
func (m *Model) verdict(l label, p *Record, knows func(*Record) bool) (v verdict) {
	news := m.newsOf(l, p, knows)
	slices.SortStableFunc(news, func(a, b *Record) int { return cmp.Compare(a.At, b.At) })
	overrulesColumn := false
	for _, n := range news {
		value, ok := l.says(n.Event)
		isGone := n.Retracted != 0 || n.Erased != 0 && n.Erased < p.Arrived
		if !ok || isGone || n.FromColumn && overrulesColumn || !knows(n) {
			continue
		}
		overrulesColumn = !n.FromColumn
		amount := n.Cents
		switch {
		case !value:
			amount = 0
		case l.name == "disputed":
			amount += v.amount
		case n.At == v.at:
			amount = max(amount, v.amount)
		}
		v = verdict{known: true, value: value, amount: amount, at: n.At, fromColumn: n.FromColumn}
	}
	v.void = l.unlessFailed && m.verdict(label{name: "failed", final: l.final, aliased: l.aliased}, p, knows).value
	return v
}

// Label returns a payment's label in the training set.
func (m *Model) Label(a *App, name string, p *Record) Allowed {
	return either(func(c *choices) any {
		v := m.verdict(a.label(name), p, func(*Record) bool { return true })
		switch {
		case v.value:
			return 1.0
		case v.known, name == "fraud" && !p.stopped() && !v.void && m.isMature(p, c):
			return 0.0
		}
		return nil
	})
}

// Mature returns a payment's column fraud_mature.
func (m *Model) Mature(p *Record) Allowed {
	return either(func(c *choices) any {
		if m.isMature(p, c) {
			return 1.0
		}
		return 0.0
	})
}

func (m *Model) isMature(p *Record, c *choices) bool {
	oldEnough := func(r *Record) bool { return r.At >= p.At+maturity }
	if slices.ContainsFunc(m.Stored("pay"), oldEnough) {
		return true
	}
	return slices.ContainsFunc(m.Records, oldEnough) && c.choose("a label is the end of the data", 0)
}
