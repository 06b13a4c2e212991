package reviews

import (
	"cmp"
	"slices"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

func TestCasesSortByTheirFirstLiveScore(t *testing.T) {
	shadow, untrained := &appv1.Score{Shadow: true, Value: new(0.99)}, &appv1.Score{}
	req := &reviewv1.ListCasesRequest{Order: reviewv1.Order_ORDER_SCORE}
	var positions []string
	for _, scores := range [][]*appv1.Score{
		{{Value: new(1e300)}}, {untrained, {Value: new(0.5)}}, {shadow, {Value: new(1e-9)}, {Value: new(0.9)}},
		{{Value: new(0.0)}}, {{Value: new(-0.1)}}, {{Value: new(-3.0)}}, {shadow, untrained},
	} {
		c := &reviewv1.Case{Name: "pay/1", Score: liveScore(&appv1.Decision{Scores: scores})}
		positions = append(positions, PositionIn(req, c))
	}
	if !slices.IsSortedFunc(positions, cmp.Compare) || len(slices.Compact(slices.Clone(positions))) != len(positions) {
		t.Errorf("the positions do not ascend: %q", positions)
	}
}

func TestAmountsSortByTheirMajorUnits(t *testing.T) {
	var positions []string
	for _, c := range []*reviewv1.Case{
		{AmountField: "cents", Currency: "JPY", Amount: new(500.0)},
		{AmountField: "amount", Currency: "EUR", Amount: new(70.5)},
		{AmountField: "cents", Currency: "EUR", Amount: new(6000.0)},
		{AmountField: "cents", Currency: "KWD", Amount: new(9000.0)},
	} {
		positions = append(positions, PositionIn(&reviewv1.ListCasesRequest{Order: reviewv1.Order_ORDER_AMOUNT}, c))
	}
	if !slices.IsSorted(positions) {
		t.Errorf("got %q", positions)
	}
}
