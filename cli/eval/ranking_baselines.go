package eval

import (
	"slices"
	"sort"
)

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

// favorites counts one user's products.
type favorites struct {
	counts map[string]int
	// top has the most frequent products, and of equally frequent ones the latest first.
	top []string
}

func (f *favorites) add(product string) {
	f.counts[product]++
	others := slices.DeleteFunc(f.top, func(p string) bool { return p == product })
	i := sort.Search(len(others), func(i int) bool { return f.counts[others[i]] <= f.counts[product] })
	f.top = slices.Insert(others, i, product)[:min(len(others)+1, listLength)]
}

// position is the product's place among the first listLength candidates that are not excluded, or 0.
func position(product string, candidates []string, excluded func(string) bool) int {
	place := 0
	for _, c := range candidates {
		if place += indicator(!excluded(c)); place > listLength {
			break
		}
		if c == product {
			return place
		}
	}
	return 0
}
