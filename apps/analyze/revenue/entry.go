package revenue

import (
	"cmp"
	"context"
	"math"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/monetary"
	"github.com/granary-dev/granary/internal/pace"
)

const maxAmount = 1e12

// kind orders the entries of a key, so that a visitor starts with a list, and an order's id with the order.
type kind int64

const (
	list kind = iota
	order
	refund
	unmatchedRefund
	invalidMoney
)

// entry is what one experiment needs of an event.
type entry struct {
	experiment int
	kind       kind
	at         int64
	visitor    string
	// These are set for a list.
	variant, group int
	// amount is in the unit of its field, and negative for a refund.
	amount   float64
	currency string
}

func (n entry) withMoney(k kind, field plan.Amount, row plan.Row) entry {
	amount, hasAmount := field.Of(row)
	currency, fits := field.Currency(row)
	if !hasAmount || !fits || math.IsNaN(amount) || math.Abs(amount) > maxAmount {
		n.kind = invalidMoney
		return n
	}
	if k == refund {
		amount = -math.Abs(amount)
	}
	n.kind, n.amount = k, amount
	n.currency = cmp.Or(monetary.CodeOfNumber(currency), currency)
	return n
}

// entries sorts by experiment, key, kind and time.
type entries struct {
	sorter extsort.Sorter
	buffer extsort.Record
}

func (s *entries) add(key string, n entry) error {
	r := s.buffer[:0].Int(int64(n.experiment)).Text(key).Int(int64(n.kind)).Int(n.at).Text(n.visitor)
	s.buffer = r.Int(int64(n.variant)).Int(int64(n.group)).Int(int64(math.Float64bits(n.amount))).Text(n.currency)
	return s.sorter.Add(s.buffer)
}

func decode(r extsort.Record) (key string, n entry) {
	n.experiment = int(r.NextInt())
	key = r.NextText()
	n.kind = kind(r.NextInt())
	n.at = r.NextInt()
	n.visitor = r.NextText()
	n.variant = int(r.NextInt())
	n.group = int(r.NextInt())
	n.amount = math.Float64frombits(uint64(r.NextInt()))
	n.currency = r.NextText()
	return key, n
}

// each visits every entry together with the first one of its experiment and key.
func (s *entries) each(ctx context.Context, visit func(n, first entry) error) error {
	firstKey, first := "", entry{experiment: -1}
	for record, err := range s.sorter.All() {
		pace.Yield(ctx)
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return err
		}
		key, n := decode(record)
		if key != firstKey || n.experiment != first.experiment {
			firstKey, first = key, n
		}
		err = visit(n, first)
		if err != nil {
			return err
		}
	}
	return nil
}
