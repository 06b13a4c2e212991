package scoring

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli/fraudclient"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

func TestExplainShowsWhatWasUnavailable(t *testing.T) {
	past := fraudclient.PastDecision{Payment: &accountv1.Charged{}, NoEffects: "expired", Decision: &accountv1.Decision{
		Outcome: accountv1.Outcome_OUTCOME_APPROVE, Degraded: true, Unavailable: []string{"granary.scorer/0", "merchant/m"},
	}}
	got := fmt.Sprint(decisionFigures(past))
	for _, want := range []string{"degraded granary.scorer/0 and merchant/m could not", "effects unknown: expired"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %q", got, want)
		}
	}
}
