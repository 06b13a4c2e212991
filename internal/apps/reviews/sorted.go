package reviews

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// readBatch bounds the reads that are queued among the shards' decisions at one time.
const readBatch = 256

// ReadsAll reports whether a request needs [Service.ListSorted], because the keys of cases give only their time.
func ReadsAll(req *reviewv1.ListCasesRequest) bool {
	return req.Order != reviewv1.Order_ORDER_UNSPECIFIED || req.Ascending || req.Totals
}

// PositionIn returns a text by which a case sorts in the order of a request.
func PositionIn(req *reviewv1.ListCasesRequest, c *reviewv1.Case) string {
	var value *float64
	switch {
	case req.Order == reviewv1.Order_ORDER_AMOUNT:
		value = c.Amount
	case req.Order == reviewv1.Order_ORDER_SCORE:
		value = c.Score
	case req.Order == reviewv1.Order_ORDER_POINTS:
		if c.Points != nil {
			value = new(float64(*c.Points))
		}
	case req.Ascending:
		value = new(float64(c.Time.AsTime().UnixMicro()))
	default:
		return PositionOf(c.Name)
	}
	return fmt.Sprintf("%016x/%s", rankOf(value, req.Ascending), PositionOf(c.Name))
}

// rankOf returns a smaller number for a value that comes earlier.
func rankOf(value *float64, ascending bool) uint64 {
	if value == nil {
		return math.MaxUint64
	}
	const sign = 1 << 63
	rank := math.Float64bits(*value) | sign
	if *value < 0 {
		rank = ^rank
	}
	if !ascending {
		rank = ^rank
	}
	return rank
}

type placedCase struct {
	*reviewv1.Case
	position string
}

// ListSorted is [Service.List] in the order of the request, with the totals if it asks for them. It reads every
// matching case, but keeps only a page.
func (s Service) ListSorted(ctx context.Context, sources []string, req *reviewv1.ListCasesRequest, after string,
	limit int,
) (cases []*reviewv1.Case, next string, _ []*reviewv1.Total, _ error) {
	var first []placedCase
	sums := totals{}
	err := s.newSearch(sources, req, "").eachBatch(ctx, func(batch []*reviewv1.Case) {
		for _, c := range batch {
			if req.Totals {
				sums.add(c)
			}
			if position := PositionIn(req, c); position > after {
				first = append(first, placedCase{c, position})
			}
		}
		slices.SortFunc(first, func(a, b placedCase) int { return strings.Compare(a.position, b.position) })
		first = first[:min(len(first), limit+1)]
	})
	if err != nil {
		return nil, "", nil, err
	}
	if len(first) > limit {
		first, next = first[:limit], first[limit-1].position
	}
	for _, c := range first {
		cases = append(cases, c.Case)
	}
	return cases, next, sums.list(), nil
}

// eachBatch runs a search to its end.
func (q *search) eachBatch(ctx context.Context, take func([]*reviewv1.Case)) error {
	for !q.done {
		keys, err := q.nextKeys(ctx, keyPage)
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(keys, readBatch) {
			cases, err := q.read(ctx, batch)
			if err != nil {
				return err
			}
			take(cases)
		}
	}
	return nil
}
