package merchant

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/window"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// earlier replays old journals, so its results must not change.
var earlier = []grains.Logic[*merchantv1.Merchant]{{
	Version:  1,
	Handlers: grains.Handlers[*merchantv1.Merchant]{grains.On(seenV1), grains.On(flaggedV1), grains.On(vetV1)},
}, {
	Version: 2,
	Handlers: grains.Handlers[*merchantv1.Merchant]{
		grains.On(seenV2), grains.On(flaggedV2), grains.On(vetV2),
		fraud.OnSent(verifiedV2), fraud.OnSent(refunded), fraud.OnSent(refusedV2),
	},
}}

func seenV1(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Seen) error {
	at := t.EventTime().UnixMicro()
	newest := advance(s, at)
	w := charges(s)
	w.Add(newest, window.Hour(at), e.AmountCents)
	s.Cents += e.AmountCents
	count(s, e, at)
	s.Risk = riskV1(s)
	return nil
}

func flaggedV1(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Flagged) error {
	if err := checkFlag(t, s, e); err != nil {
		return err
	}

	newest := advance(s, e.ChargedAtMicros)
	w := frauds(s)
	if e.Withdrawn {
		s.FraudCount--
		w.Remove(newest, window.Hour(e.ChargedAtMicros), 0)
	} else {
		s.FraudCount++
		w.Add(newest, window.Hour(e.ChargedAtMicros), 0)
	}
	s.Risk = riskV1(s)
	return nil
}

func riskV1(s *merchantv1.Merchant) uint32 {
	return uint32(min(maxRisk, 1000*s.SettledMonthFrauds/(s.SettledMonthCount+doubt)))
}
