package reviews

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/monetary"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// ordering is the order of a request. The zero value is newest first, which is also the order of the keys.
type ordering struct {
	by        reviewv1.Order
	ascending bool
}

func orderingOf(req *reviewv1.ListCasesRequest) ordering { return ordering{req.Order, req.Ascending} }

// sortValues is what a case can be sorted by. A missing value is NaN.
type sortValues struct{ time, amount, majorUnits, score, points float64 }

func sortValuesOf(c *reviewv1.Case) sortValues {
	majorUnits := orNaN(c.Amount) / monetary.Divisor(c.AmountField, c.Currency)
	return sortValues{float64(c.Time.AsTime().UnixMicro()), orNaN(c.Amount), majorUnits, orNaN(c.Score), orNaN(c.Points)}
}

func orNaN[T int32 | float64](value *T) float64 {
	if value == nil {
		return math.NaN()
	}
	return float64(*value)
}

// place is a decoded position.
type place struct {
	rank uint64
	// key is the case's name without its source.
	key string
}

func (p place) before(other place) bool {
	return p.rank < other.rank || p.rank == other.rank && p.key < other.key
}

// PositionIn returns a text by which a case sorts in the order of a request.
func PositionIn(req *reviewv1.ListCasesRequest, c *reviewv1.Case) string {
	o := orderingOf(req)
	return o.format(o.placeOf(c.Name, sortValuesOf(c)))
}

func (o ordering) placeOf(name string, v sortValues) place {
	p := place{key: PositionOf(name)}
	switch {
	case o.by == reviewv1.Order_ORDER_AMOUNT:
		p.rank = o.rankOf(v.majorUnits)
	case o.by == reviewv1.Order_ORDER_SCORE:
		p.rank = o.rankOf(v.score)
	case o.by == reviewv1.Order_ORDER_POINTS:
		p.rank = o.rankOf(v.points)
	case o.ascending:
		p.rank = o.rankOf(v.time)
	}
	return p
}

// rankOf returns a smaller number for a value that comes earlier.
func (o ordering) rankOf(value float64) uint64 {
	if math.IsNaN(value) {
		return math.MaxUint64
	}
	const sign = 1 << 63
	rank := math.Float64bits(value) | sign
	if value < 0 {
		rank = ^rank
	}
	if !o.ascending {
		rank = ^rank
	}
	return rank
}

func (o ordering) format(p place) string {
	if o == (ordering{}) {
		return p.key
	}
	return fmt.Sprintf("%016x/%s", p.rank, p.key)
}

func (o ordering) parse(position string) place {
	if o == (ordering{}) {
		return place{key: position}
	}
	digits, key, _ := strings.Cut(position, "/")
	rank, _ := strconv.ParseUint(digits, 16, 64) // the first page has no position
	return place{rank, key}
}
