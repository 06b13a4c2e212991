package eval

import (
	"fmt"
	"strconv"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/loadtest/transactions"
)

func key(n uint32) string { return strconv.FormatUint(uint64(n), 10) }

// GenerateTransactions returns simulated, labelled transactions. The number of days must be positive.
func GenerateTransactions(p transactions.Parameters) Data[dataset.Transaction] {
	rows := func(yield func(dataset.Transaction, error) bool) {
		for g := transactions.Generate(p); ; {
			t, end := g.Next()
			if end != nil || !yield(dataset.Transaction{ID: strconv.FormatUint(t.ID, 10), Time: t.Time,
				Account: key(t.Customer), Merchant: key(t.Terminal), Cents: t.Cents, Labelled: true, Fraud: t.Fraud}, nil) {
				return
			}
		}
	}
	return Data[dataset.Transaction]{fmt.Sprintf("simulated transactions, seed %d", p.Seed), rows}
}

// GenerateRatings returns simulated ratings.
func GenerateRatings(p ratings.Parameters) Data[dataset.Rating] {
	all := ratings.Generate(p)
	rows := func(yield func(dataset.Rating, error) bool) {
		for _, r := range all {
			row := dataset.Rating{Time: r.Time, User: key(r.User), Product: key(r.Product), HalfStars: uint32(r.HalfStars)}
			if !yield(row, nil) {
				return
			}
		}
	}
	return Data[dataset.Rating]{fmt.Sprintf("simulated ratings, seed %d", p.Seed), rows}
}
