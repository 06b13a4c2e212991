package reviews

import (
	"cmp"
	"math"
	"math/big"
	"slices"

	"github.com/tidwall/btree"

	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// exactBits hold any sum of doubles, so removing a case leaves no rounding error.
const exactBits = 2200

// query is the filters and the order of a request.
type query struct {
	state         reviewv1.State
	outcome, rule string
	// key is a keyHash, or 0 for all keys.
	key uint64
	ordering
}

func queryOf(req *reviewv1.ListCasesRequest) query {
	q := query{state: req.State, outcome: req.Outcome, rule: req.Rule, ordering: orderingOf(req)}
	if req.Entity != "" || req.Key != "" {
		q.key = keyHash(req.Entity, req.Key)
	}
	return q
}

func (q query) matches(e *entry) bool {
	c := e.class.Value()
	return cmp.Or(q.state, c.state) == c.state && cmp.Or(q.outcome, c.outcome) == c.outcome &&
		cmp.Or(q.rule, c.rule) == c.rule && (q.key == 0 || slices.Contains(e.keys, q.key))
}

// view keeps the cases that match a query sorted and summed up.
type view struct {
	query
	sorted *btree.BTreeG[place]
	sums   map[unit]*sum
	// The view lacks the entries in the slots below pending.
	pending int
	// read is the journal time of the last read.
	read int64
}

type unit struct{ field, currency string }

type sum struct {
	cases, withAmount, withPoints int
	amount                        *big.Float
	points                        int64
}

func newView(q query, pending int) *view {
	sorted := btree.NewBTreeGOptions(place.before, btree.Options{NoLocks: true})
	return &view{query: q, sorted: sorted, sums: map[unit]*sum{}, pending: pending}
}

// update adds an entry with the sign 1, and removes it with -1. It ignores nil.
func (v *view) update(e *entry, sign int) {
	if e == nil || !v.matches(e) {
		return
	}
	at := v.placeOf(e.name, e.sortValues)
	if sign > 0 {
		v.sorted.Set(at)
	} else {
		v.sorted.Delete(at)
	}
	u := e.class.Value().unit
	if v.sums[u] == nil {
		v.sums[u] = &sum{amount: new(big.Float).SetPrec(exactBits)}
	}
	v.sums[u].update(e, sign)
	if v.sums[u].cases == 0 {
		delete(v.sums, u)
	}
}

func (s *sum) update(e *entry, sign int) {
	s.cases += sign
	if !math.IsNaN(e.amount) && !math.IsInf(e.amount, 0) {
		s.withAmount += sign
		s.amount.Add(s.amount, big.NewFloat(float64(sign)*e.amount))
	}
	if !math.IsNaN(e.points) {
		s.withPoints += sign
		s.points += int64(sign) * int64(e.points)
	}
}

func (v *view) totals(source string) (all []*reviewv1.Total) {
	for u, s := range v.sums {
		t := &reviewv1.Total{Source: source, AmountField: u.field, Currency: u.currency, Cases: uint32(s.cases),
			WithoutAmount: uint32(s.cases - s.withAmount)}
		if s.withAmount > 0 {
			amount, _ := s.amount.Float64()
			t.Amount = &amount
		}
		if s.withPoints > 0 {
			t.Points = new(s.points)
		}
		all = append(all, t)
	}
	return all
}

// page returns up to limit positions that follow another.
func (v *view) page(after string, limit int) (positions []string) {
	start := v.parse(after)
	v.sorted.Ascend(start, func(p place) bool {
		if p != start {
			positions = append(positions, v.format(p))
		}
		return len(positions) < limit
	})
	return positions
}
