package demand

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/granary-dev/granary/grains"
	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
)

const (
	maxCandidates     = 100 // per partition; one query reads all of them
	renominateMinutes = 10
	defaultLimit      = 10
	maxLimit          = 50
)

// partitions keep any one grain from receiving every product's nominations.
var partitions = []string{"0", "1", "2", "3", "4", "5", "6", "7"}

// candidatesKind only selects the products that topSellers reads, so its figures may be stale.
var candidatesKind = grains.Kind[*demandv1.Candidates]{
	Name:     "granary.top-sellers",
	Version:  1,
	Doc:      "candidates for the TopSellers query of demand",
	Handlers: grains.Handlers[*demandv1.Candidates]{grains.On(nominated)},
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

// weakest assumes that a candidate's units leave the hour at an even rate.
func weakest(s *demandv1.Candidates) (index int) {
	expired := slices.Max(s.Minutes) - hourMinutes - renominateMinutes
	score := func(i int) int64 { return s.Units[i] * max(s.Minutes[i]-expired, 0) }
	for i := range s.Products {
		if score(i) < score(index) {
			index = i
		}
	}
	return index
}

func topSellers(v *grains.View, _ *demandv1.Demand, q *demandv1.TopSellers) (*demandv1.Ranking, error) {
	if q.Limit > maxLimit {
		return nil, grains.Rejectf("limit must be at most %d, not %d", maxLimit, q.Limit)
	}
	products, states, err := readCandidates(v)
	if err != nil {
		return nil, err
	}
	last := minuteOf(v.Now)
	if q.Latest {
		last = 0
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
	slices.SortFunc(top, func(a, b *demandv1.Sales) int {
		return cmp.Or(cmp.Compare(b.Units, a.Units), cmp.Compare(a.Product, b.Product))
	})
	return &demandv1.Ranking{Products: top[:min(len(top), cmp.Or(int(q.Limit), defaultLimit))]}, nil
}

func readCandidates(v *grains.View) (products []string, states []*demandv1.Demand, err error) {
	lists, err := grains.Read[*demandv1.Candidates](v, candidatesKind.Name, partitions...)
	if err != nil {
		return nil, nil, err
	}
	for _, list := range lists {
		products = append(products, list.Products...)
	}
	states, err = grains.Read[*demandv1.Demand](v, kindName, products...)
	return products, states, err
}
