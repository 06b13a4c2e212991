package fraud_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/account/fraud"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestYoungFraudsAreWeighedAgainstYoungCharges(t *testing.T) {
	t.Parallel()
	b, upgrade := bankOf(t, map[string]uint32{"granary.trainer": 2})
	upgrade("account", "merchant", "granary.policy", "granary.scorer", "granary.monitor")
	b.startLargeCharges()
	before := b.ask(b.id(), b.id(), 9000, 0).Probability
	upgrade("granary.trainer")
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{MaturityDays: new(uint32(11))}) // causes a training
	b.Advance(time.Minute)
	after := b.ask(b.id(), b.id(), 9000, 0).Probability
	if before < 0.8 || after < 0.1 || after > 0.4 {
		t.Errorf("a large charge scores %.2f before the upgrade and %.2f after it, want over 0.8, then 0.2", before, after)
	}
}

// startLargeCharges sends charges that are large in the last ten days. A fifth are reported as fraud after an hour.
func (b *bank) startLargeCharges() {
	const days, perDay = 60, 16
	random := rand.New(rand.NewPCG(1, 2))
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{MaturityDays: new(uint32(10))})
	for i := range days * perDay {
		card, cents, at := b.id(), int64(500), time.Duration(i-days*perDay)*day/perDay
		if at > -10*day {
			cents = 9000
		}
		id := b.charge(card, b.id(), cents, at)
		if random.IntN(5) == 0 {
			b.label(card, id, true, at+time.Hour)
		}
	}
	b.Advance(time.Minute)
}

func TestLabelOfAnAttemptHasNoReportingDelay(t *testing.T) {
	b := newBank(t)
	b.authorizeOnly = true
	b.label("a", b.charge("a", "m", 500, -day), true, 0)
	b.want("delay", "0", b.trainer().Frauds[0].DelayHours)
}
