package spec

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// HasRevenue reports whether a ranking of the file measures revenue.
func HasRevenue(s *appv1.Spec) bool {
	return slices.ContainsFunc(s.GetRank(), func(r *appv1.RankSpec) bool { return r.Revenue != nil })
}

// revenue reads the orders and refunds of a ranking whose split has been read.
func (p *parser) revenue(r *appv1.RankSpec, n *yaml.Node) {
	if n == nil {
		return
	}
	before := len(p.problems)
	o := p.options(n, "revenue", "orders", "refunds", "by")
	orders, amount := p.eventField(o["orders"], "orders", amountTypes)
	refunds, refunded := p.eventField(o["refunds"], "refunds", amountTypes)
	linked, by := p.eventField(o["by"], "by", []appv1.Type{typeString, typeInt})
	switch {
	case len(p.problems) > before:
	case orders == nil:
		p.fail(n, "revenue needs the amount of an order, as in {orders: order.cents}")
	case r.Split == "":
		p.fail(n, "revenue needs split, whose key connects an order to a variant; add split: ENTITY")
	case !p.hasSplitKey(r, orders):
		p.fail(o["orders"], "%s has no key of the split %s; add its field to the event", orders.Name, r.Split)
	case linked != nil && linked != refunds:
		p.fail(o["by"], "by needs the refund's field with its order's id, as in refunds: refund.cents, by: refund.order")
	case refunds == nil:
	case refunds == orders:
		p.fail(o["refunds"], "refunds needs its own type of event; otherwise send a refund as a negative order")
	case linked != nil && orders.Id == "":
		p.fail(o["by"], "by names an order by its id, but %s has none; add id: FIELD to the event", orders.Name)
	case linked == nil && !p.hasSplitKey(r, refunds):
		p.fail(o["refunds"], "%s has no key of the split %s; add its field, or name the order with by: %[1]s.FIELD",
			refunds.Name, r.Split)
	case monetary.InMinorUnits(amount) != monetary.InMinorUnits(refunded):
		p.fail(o["refunds"], "only one of %s and %s is named like minor units; give both the same unit and name",
			amount, refunded)
	}
	r.Revenue = &appv1.RevenueSpec{OrderEvent: orders.GetName(), OrderAmount: amount, RefundEvent: refunds.GetName(),
		RefundAmount: refunded, RefundOrder: by}
}

// eventField reads an optional EVENT.FIELD of a stored event.
func (p *parser) eventField(n *yaml.Node, what string, types []appv1.Type) (*appv1.EventSpec, string) {
	if n == nil {
		return nil, ""
	}
	name, field, hasField := strings.Cut(p.text(n, what), ".")
	if !hasField {
		p.fail(n, "%s needs an event and one of its fields; write EVENT.FIELD", what)
		return nil, ""
	}
	stored := slices.DeleteFunc(slices.Clone(p.spec.Events), func(e *appv1.EventSpec) bool { return e.ShownBy != "" })
	event := lookup(&p.reader, n, "event", name, stored)
	if event == nil {
		return nil, ""
	}
	return event, p.typedField(n, field, event, what, types).GetName()
}

func (p *parser) hasSplitKey(r *appv1.RankSpec, event *appv1.EventSpec) bool {
	return slices.Contains(p.splitKeys(event), r.Split)
}

func describeRevenue(r *appv1.RevenueSpec) string {
	if r == nil {
		return ""
	}
	text := "{orders: " + r.OrderEvent + "." + r.OrderAmount
	if r.RefundEvent != "" {
		text += ", refunds: " + r.RefundEvent + "." + r.RefundAmount
	}
	if r.RefundOrder != "" {
		text += ", by: " + r.RefundEvent + "." + r.RefundOrder
	}
	return text + "}"
}
