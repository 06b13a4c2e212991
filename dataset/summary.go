package dataset

import (
	"cmp"
	"context"
	"math/big"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/monetary"
)

const previewRows = 5

// Preview is an entry as it was parsed. All entries of a set have the same names.
type Preview struct {
	Line   int
	Values []Value
}

// Value is a named string, number, time or piece of JSON.
type Value struct {
	Name  string
	Value any
}

func (t Transaction) preview() []Value {
	cents, label := max(t.Cents, -t.Cents), ""
	if t.Labelled {
		label = map[bool]string{true: "fraud", false: "genuine"}[t.Fraud]
	}
	return []Value{
		{"time", t.Time}, {"type", transactionType(t.Cents < 0)}, {"id", t.ID}, {"account", t.Account},
		{"merchant", t.Merchant}, {"amount", MajorUnits(big.NewInt(cents), t.Currency)}, {"currency", t.Currency},
		{"cents", cents}, {"label", label},
	}
}

func transactionType(refund bool) string {
	if refund {
		return "refund"
	}
	return "charge"
}

// MajorUnits formats an amount of the currency's minor unit, such as 1250 EUR cents as "12.50".
func MajorUnits(cents *big.Int, currency string) string {
	digits := monetary.Digits(currency)
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(digits)), nil)
	return new(big.Rat).SetFrac(cents, unit).FloatString(digits)
}

// Total sums up the charges or the refunds in one currency. Total and Median are in its major unit.
type Total struct {
	Currency    string   `json:"currency"`
	Type        string   `json:"type"`
	Count       int64    `json:"count"`
	Total       string   `json:"total"`
	Median      string   `json:"median"`
	TotalCents  *big.Int `json:"totalCents"`
	MedianCents int64    `json:"medianCents"`
}

type totalKey struct {
	currency string
	refund   bool
}

// amountCounts counts each distinct amount, on disk if there are many.
type amountCounts struct {
	pending map[amountKey]int64
	sorted  extsort.Sorter
}

type amountKey struct {
	totalKey
	cents int64
}

const maxPendingAmounts = 1 << 16

func (a *amountCounts) flush() error {
	for k, n := range a.pending {
		if err := a.sorted.Add(extsort.Record{}.Text(k.currency).Bool(k.refund).Int(k.cents).Int(n)); err != nil {
			return err
		}
	}
	clear(a.pending)
	return nil
}

// totals finds exact medians. That of an even count is the mean of the middle amounts, rounded up.
func totals(ctx context.Context, s *Set[Transaction]) (all []Total, err error) {
	amounts, counts := amountCounts{pending: map[amountKey]int64{}}, map[totalKey]int64{}
	defer amounts.sorted.Close()
	for t, err := range s.All() {
		key := totalKey{t.Currency, t.Cents < 0}
		counts[key]++
		if amounts.pending[amountKey{key, max(t.Cents, -t.Cents)}]++; len(amounts.pending) == maxPendingAmounts {
			err = cmp.Or(err, amounts.flush())
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
	}
	if err := amounts.flush(); err != nil {
		return nil, err
	}
	var seen, middle int64
	sum := new(big.Int)
	for data, err := range amounts.sorted.All() {
		if err != nil {
			return nil, err
		}
		r := extsort.Record(data)
		key, cents, n := totalKey{r.NextText(), r.NextBool()}, r.NextInt(), r.NextInt()
		count := counts[key]
		for _, rank := range []int64{(count - 1) / 2, count / 2} {
			if seen <= rank && rank < seen+n {
				middle += cents
			}
		}
		sum.Add(sum, new(big.Int).Mul(big.NewInt(cents), big.NewInt(n)))
		if seen += n; seen == count {
			median := (middle + 1) / 2
			all = append(all, Total{
				Currency: key.currency, Type: transactionType(key.refund), Count: count, TotalCents: sum, MedianCents: median,
				Total: MajorUnits(sum, key.currency), Median: MajorUnits(big.NewInt(median), key.currency),
			})
			seen, middle, sum = 0, 0, new(big.Int)
		}
	}
	return all, nil
}
