package fraud

import (
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestPolicyReplyOutlastsEveryCopy(t *testing.T) {
	const clockSkew = time.Second // two nodes may each be 500 ms from the median
	event, _ := scorer.MustDefine().Event("PolicyChanged")
	in := grains.Input{Grain: scorerRef, Sender: grains.Ref{Kind: policyKind, Key: "fraud"}}
	out := new(grains.Runner).Run(event, in, &fraudv1.Scorer{}, &fraudv1.PolicyChanged{})
	if len(out.Effects) != 1 || out.Effects[0].Kind != grains.Remind {
		t.Fatalf("got %+v, want only a reminder to reply", out)
	}
	delay := time.Duration(out.Effects[0].Due) * time.Microsecond
	for _, lookups := range [][]grains.Lookup{AuthorizeLookups("a", &accountv1.Authorize{}), ChargeLookups("m", nil)} {
		i := slices.IndexFunc(lookups, func(l grains.Lookup) bool { return l.Grain == scorerRef })
		if i < 0 || lookups[i].Stale || lookups[i].MaxAge+clockSkew > delay {
			t.Errorf("%+v may use an older policy %v after a new one", lookups, delay)
		}
	}
}
