package demand

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/granary-dev/granary/grains"
	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
)

const (
	maxCandidates     = 1000 // per partition, and read by one query
	renominateMinutes = 10
	defaultLimit      = 10
	maxLimit          = 50
)

// partitions keep any one grain from receiving every product's nominations.
var partitions = []string{"0", "1", "2", "3", "4", "5", "6", "7"}

// candidatesKind only selects the products that topSellers reads, so its figures may be stale.
var candidatesKind = grains.Kind[*demandv1.Candidates]{
	Name:          "granary.top-sellers",
	Version:       1,
	Doc:           "candidates for the TopSellers query of demand",
	SnapshotEvery: 2048, // the state is large compared with an event
	Handlers:      grains.Handlers[*demandv1.Candidates]{grains.On(nominated)},
}

// nominate reports the hour's total when it has grown by a quarter or the last report is old.
func nominate(t *grains.Turn, s *demandv1.Demand, total int64) {
	last := s.Nominated
	if total <= last.GetUnits()+last.GetUnits()/4 && s.NewestMinute < last.GetMinute()+renominateMinutes {
		return
	}
	s.Nominated = &demandv1.Nominate{Minute: s.NewestMinute, Units: total}
	partition := partitions[crc32.ChecksumIEEE([]byte(t.Key()))%uint32(len(partitions))]
	t.Send(candidatesKind.Name+"/"+partition, s.Nominated)
}

func nominated(t *grains.Turn, s *demandv1.Candidates, e *demandv1.Nominate) error {
	product, _ := t.Sender()
	if product.Kind != kindName {
		return grains.Reject("only demand grains nominate: publish Sold to demand/PRODUCT")
	}
	if i := slices.Index(s.Products, product.Key); i >= 0 {
		s.Minutes[i], s.Units[i] = e.Minute, e.Units
		return nil
	}
	s.Products = append(s.Products, product.Key)
	s.Minutes, s.Units = append(s.Minutes, e.Minute), append(s.Units, e.Units)
	if len(s.Products) > maxCandidates {
		i := weakest(s)
		s.Products = slices.Delete(s.Products, i, i+1)
		s.Minutes, s.Units = slices.Delete(s.Minutes, i, i+1), slices.Delete(s.Units, i, i+1)
	}
	return nil
}

// potential is a candidate's units, for as long as any of its sales can be in the hour that ends with the minute last.
// It does not decay, because a burst counts in full until it leaves the hour.
func potential(s *demandv1.Candidates, i int, last int64) int64 {
	if s.Minutes[i]+renominateMinutes+hourMinutes <= last {
		return 0
	}
	return s.Units[i]
}

func weakest(s *demandv1.Candidates) (index int) {
	last := slices.Max(s.Minutes)
	for i := range s.Products {
		if potential(s, i, last) < potential(s, index, last) {
			index = i
		}
	}
	return index
}

func topSellers(v *grains.View, _ *demandv1.Demand, q *demandv1.TopSellers) (*demandv1.Ranking, error) {
	if q.Limit > maxLimit {
		return nil, grains.Rejectf("limit must be at most %d, not %d", maxLimit, q.Limit)
	}
	lists, err := grains.Read[*demandv1.Candidates](v, candidatesKind.Name, partitions...)
	if err != nil {
		return nil, err
	}
	last := minuteOf(v.Now)
	if q.Latest {
		last = newestNomination(lists)
	}
	products := strongest(lists, last)
	states, err := grains.Read[*demandv1.Demand](v, kindName, products...)
	if err != nil {
		return nil, err
	}
	if q.Latest {
		for _, s := range states {
			last = max(last, s.NewestMinute)
		}
	}
	var top []*demandv1.Sales
	for i, s := range states {
		if total := sales(products[i], s, last); total.Units > 0 {
			top = append(top, total)
		}
	}
	return &demandv1.Ranking{Products: best(top, cmp.Or(int(q.Limit), defaultLimit))}, nil
}

func newestNomination(lists []*demandv1.Candidates) (newest int64) {
	for _, list := range lists {
		for _, minute := range list.Minutes {
			newest = max(newest, minute)
		}
	}
	return newest
}

func strongest(lists []*demandv1.Candidates, last int64) (products []string) {
	var active []*demandv1.Sales
	for _, list := range lists {
		for i, product := range list.Products {
			if n := potential(list, i, last); n > 0 {
				active = append(active, &demandv1.Sales{Product: product, Units: n})
			}
		}
	}
	for _, candidate := range best(active, maxCandidates) {
		products = append(products, candidate.Product)
	}
	return products
}

func best(list []*demandv1.Sales, n int) []*demandv1.Sales {
	slices.SortFunc(list, func(a, b *demandv1.Sales) int {
		return cmp.Or(cmp.Compare(b.Units, a.Units), cmp.Compare(a.Product, b.Product))
	})
	return list[:min(len(list), n)]
}
