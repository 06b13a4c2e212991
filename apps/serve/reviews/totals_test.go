package reviews

import (
	"strconv"
	"testing"

	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

func TestCurrenciesBeyondTheLimitCountWithoutAnAmount(t *testing.T) {
	all := totals{}
	for i := range maxTotals + 5 {
		all.add(&reviewv1.Case{Source: "app/pay", AmountField: "cents", Currency: strconv.Itoa(i), Amount: new(2.0)})
	}
	list := all.list()
	if rest := list[0]; len(list) != maxTotals+1 || rest.Cases != 5 || rest.WithoutAmount != 5 || rest.Amount != nil {
		t.Errorf("got %d totals, and the first is %v", len(list), rest)
	}
}
