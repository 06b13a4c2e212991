package eval

import (
	"slices"
	"sort"
	"time"

	"github.com/granary-dev/granary/internal/dataset"
)

// fraudRule flags a charge above three times the account's mean, or at a merchant whose latest label is fraud.
type fraudRule struct {
	delay       time.Duration
	pending     labelQueue
	spent       map[[2]string]spending // by account and currency
	compromised map[string]bool
}

type spending struct{ count, cents float64 }

func newFraudRule(delay time.Duration) *fraudRule {
	return &fraudRule{delay: delay, spent: map[[2]string]spending{}, compromised: map[string]bool{}}
}

// next decides on a charge, then learns from it.
func (r *fraudRule) next(t dataset.Transaction) bool {
	for _, old := range r.pending.until(t.Time.Add(-r.delay)) {
		r.compromised[old.Merchant] = old.Fraud
	}
	r.pending = append(r.pending, t)
	key, cents := [2]string{t.Account, t.Currency}, float64(t.Cents)
	s := r.spent[key]
	r.spent[key] = spending{s.count + 1, s.cents + cents}
	return cents*s.count > 3*s.cents || r.compromised[t.Merchant]
}

// popularity keeps products ordered by their number of likes.
type popularity struct {
	order []string
	likes []int // parallel to order
	index map[string]int
}

func (p *popularity) add(product string) {
	i, ok := p.index[product]
	if !ok {
		i = len(p.order)
		p.order, p.likes = append(p.order, product), append(p.likes, 0)
	}
	// Swapping with the first product of the same count keeps the order.
	first := sort.Search(i, func(j int) bool { return p.likes[j] == p.likes[i] })
	p.order[i], p.order[first] = p.order[first], product
	p.index[p.order[i]], p.index[product] = i, first
	p.likes[first]++
}

// recency holds the last products that anyone liked, newest first.
type recency []string

func (r *recency) add(product string) {
	const most = 1000
	others := slices.DeleteFunc(*r, func(p string) bool { return p == product })
	*r = slices.Insert(others[:min(len(others), most-1)], 0, product)
}

// position is the product's place among the first listLength candidates that are not excluded, or 0.
func position(product string, candidates []string, excluded map[string]bool) int {
	place := 0
	for _, c := range candidates {
		if place += indicator(!excluded[c]); place > listLength {
			break
		}
		if c == product {
			return place
		}
	}
	return 0
}
