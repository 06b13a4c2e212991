package reviews

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cluster/routing/answer"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// readBatch bounds the reads that are queued among the shards' decisions at one time.
const readBatch = 256

// NeedsIndex reports whether a request needs [Service.ListSorted], because the keys of cases give only their time.
func NeedsIndex(req *reviewv1.ListCasesRequest) bool {
	return req.Order != reviewv1.Order_ORDER_UNSPECIFIED || req.Ascending || req.Totals
}

// summary has the first cases of a listing, and the totals of all.
type summary struct {
	first []placedCase
	sums  totals
}

type placedCase struct{ name, position string }

func (s *summary) keepFirst(limit int) {
	slices.SortFunc(s.first, func(a, b placedCase) int { return strings.Compare(a.position, b.position) })
	s.first = s.first[:min(len(s.first), limit)]
}

// ListSorted is [Service.List] in the order of the request, with the totals if it asks for them.
func (s Service) ListSorted(ctx context.Context, sources []string, req *reviewv1.ListCasesRequest, after string,
	limit int,
) (cases []*reviewv1.Case, next string, sums []*reviewv1.Total, _ error) {
	q := s.newSearch(sources, req, "")
	all, err := q.fromIndexes(ctx, after, limit+1)
	if errors.Is(err, errNoIndex) {
		all, err = q.fromStates(ctx, after, limit+1)
	}
	if err != nil {
		return nil, "", nil, err
	}
	if len(all.first) > limit {
		all.first, next = all.first[:limit], all.first[limit-1].position
	}
	if req.Totals {
		sums = all.sums.list()
	}
	names := make([]string, len(all.first))
	for i, c := range all.first {
		names[i] = c.name
	}
	cases, err = q.readInBatches(ctx, names)
	return cases, next, sums, err
}

func (q *search) fromIndexes(ctx context.Context, after string, limit int) (*summary, error) {
	all, order := &summary{sums: totals{}}, orderingOf(q.filter)
	for _, source := range q.sources {
		responses, err := q.readIndexes(ctx, source, after, limit)
		if err != nil && answer.Of(err).Reason != answer.UnknownApp { // an app that is being deleted has no cases
			return nil, err
		}
		for _, res := range responses {
			for _, position := range res.Positions {
				all.first = append(all.first, placedCase{prefixOf(source) + order.parse(position).key, position})
			}
			for _, total := range res.Totals {
				all.sums.merge(total)
			}
		}
		all.keepFirst(limit)
	}
	return all, nil
}

// fromStates reads every matching case.
func (q *search) fromStates(ctx context.Context, after string, limit int) (*summary, error) {
	all := &summary{sums: totals{}}
	for !q.done {
		keys, err := q.nextKeys(ctx, keyPage)
		if err != nil {
			return nil, err
		}
		cases, err := q.readInBatches(ctx, keys)
		if err != nil {
			return nil, err
		}
		for _, c := range cases {
			all.sums.add(c)
			if position := PositionIn(q.filter, c); position > after {
				all.first = append(all.first, placedCase{c.Name, position})
			}
		}
		all.keepFirst(limit)
	}
	return all, nil
}

func (q *search) readInBatches(ctx context.Context, keys []string) (all []*reviewv1.Case, _ error) {
	for batch := range slices.Chunk(keys, readBatch) {
		cases, err := q.read(ctx, batch)
		if err != nil {
			return nil, err
		}
		all = append(all, cases...)
	}
	return all, nil
}
