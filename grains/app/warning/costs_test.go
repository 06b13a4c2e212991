package warning

import (
	"fmt"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestNewMarginAbove1GetsAWarning(t *testing.T) {
	withMargin := func(margin float64) *appv1.Spec {
		return &appv1.Spec{Decide: []*appv1.DecideSpec{{Name: "pay", Costs: &appv1.Costs{Margin: margin}}, {Name: "login"}}}
	}
	const want = "[the margin in the costs of pay is 30, which means 3,000% of the amount; for 30%, write 0.3]"
	if got := fmt.Sprint(marginWarnings(nil, withMargin(30))); got != want {
		t.Errorf("got %s", got)
	}
	for _, margin := range []float64{0.3, 1, 30} {
		if got := marginWarnings(withMargin(30), withMargin(margin)); got != nil {
			t.Errorf("from 30 to %v: got %q", margin, got)
		}
	}
}
