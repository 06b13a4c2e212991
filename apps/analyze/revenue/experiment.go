package revenue

import (
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxCurrencies keeps free text from filling a report. It does not limit the codes of ISO 4217.
const maxCurrencies = 32

// omission is a reason to leave an event out.
type omission struct{ reason, description string }

var (
	missingList    = omission{"missing_list", "lists that have expired or were erased"}
	listWithoutKey = omission{"list_without_key", "lists without the split's key"}
	noKey          = omission{"no_key", "orders and refunds without the split's key"}
	noList         = omission{"no_list", "orders and refunds whose key had no earlier list"}
	noOrder        = omission{"no_order", "refunds of an older or unknown order"}
	invalid        = omission{"invalid", "orders and refunds without a valid amount or currency"}
)

// experiment sums the visitors and money of each variant.
type experiment struct {
	*appv1.Experiment
	declared        *appv1.RevenueSpec
	orders, refunds plan.Amount
	// arrivedFrom is a journal time before its first list. start and end are event times, which its lists extend.
	arrivedFrom, start, end int64

	lists      int64
	units      [][plan.Groups]float64
	currencies map[string][]total
	omitted    map[omission]int64
}

// total is one variant's money in one currency, in the unit of its field.
type total struct {
	orders, refunds   int64
	ordered, refunded float64
	net               [plan.Groups]float64
}

func newExperiment(q Query, counted *appv1.Experiment, declared *appv1.RevenueSpec) *experiment {
	e := &experiment{Experiment: counted, declared: declared, start: math.MaxInt64, end: math.MaxInt64}
	e.arrivedFrom = max(0, q.applied(e.FirstVersion)-plan.MaxAhead.Microseconds()) // the shards' clocks may differ
	if !e.Active {
		e.end = q.applied(e.LastVersion + 1)
	}
	e.orders = q.Active.Event(declared.OrderEvent).AmountNamed(declared.OrderAmount)
	if declared.RefundEvent != "" {
		e.refunds = q.Active.Event(declared.RefundEvent).AmountNamed(declared.RefundAmount)
	}
	e.units = make([][plan.Groups]float64, len(e.Variants))
	e.currencies = map[string][]total{}
	e.omitted = map[omission]int64{}
	return e
}

func (e *experiment) has(ranked *pb.Ranked) bool {
	return ranked.GetAssignment() != nil && stats.ExperimentID(ranked.Assignment.Experiment) == e.Id
}

func (e *experiment) count(n entry, variant, group int) {
	if e.currencies[n.currency] == nil {
		if len(e.currencies) >= maxCurrencies && !monetary.IsCode(n.currency) {
			e.omitted[invalid]++
			return
		}
		e.currencies[n.currency] = make([]total, len(e.Variants))
	}
	t := &e.currencies[n.currency][variant]
	t.net[group] += n.amount
	if n.kind == refund || n.amount < 0 {
		t.refunds++
		t.refunded -= n.amount
	} else {
		t.orders++
		t.ordered += n.amount
	}
}

func (e *experiment) report() *appv1.ExperimentRevenue {
	out := &appv1.ExperimentRevenue{Id: e.Id, Event: e.Event}
	for _, currency := range slices.Sorted(maps.Keys(e.currencies)) {
		out.Currencies = append(out.Currencies, e.compare(currency))
	}
	e.omitted[missingList] = -e.lists
	for _, v := range e.Variants {
		e.omitted[missingList] += v.Lists
	}
	for _, o := range []omission{missingList, listWithoutKey, noKey, noList, noOrder, invalid} {
		if n := e.omitted[o]; n > 0 {
			out.Omitted = append(out.Omitted, &appv1.RevenueOmission{Reason: o.reason, Count: n, Description: o.description})
		}
	}
	return out
}

// compare reports one currency in major units.
func (e *experiment) compare(currency string) *appv1.CurrencyRevenue {
	out := &appv1.CurrencyRevenue{Currency: currency}
	divisor := monetary.Divisor(e.declared.OrderAmount, currency)
	amounts := make([]stats.Amounts, len(e.Variants))
	for i, t := range e.currencies[currency] {
		v := &appv1.VariantRevenue{Name: e.Variants[i].Name, Orders: t.orders, Refunds: t.refunds,
			Ordered: stats.RoundAmount(t.ordered / divisor), Refunded: stats.RoundAmount(t.refunded / divisor)}
		amounts[i] = stats.Amounts{Units: e.units[i], Orders: t.orders}
		for g, sum := range t.net {
			amounts[i].Sums[g] = sum / divisor
			v.Units += int64(e.units[i][g])
		}
		out.Variants = append(out.Variants, v)
	}
	for i, net := range stats.CompareAmounts(amounts, len(e.currencies)) {
		net.Currency = currency
		out.Variants[i].Net = net
	}
	return out
}
