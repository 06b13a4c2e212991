package account

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// earlier replays old journals, so its results must not change. It gets only events that have passed their checks.
// No release had versions 6 and 7.
var earlier = []grains.Logic[*accountv1.Account]{
	{Version: 1, Handlers: handlers{grains.On(chargedV1), grains.On(labelledV1), grains.On(authorizeV1)}},
	{Version: 2, Handlers: handlers{grains.On(chargedV2), grains.On(labelledV1), grains.On(authorizeV1)}},
	{Version: 3, Handlers: handlers{
		grains.On(v3.chargedV3), grains.On(v3.labelledByTime), grains.On(authorizeV3), grains.On(refundedV3),
		fraud.OnSent(publishAlert),
	}},
	{Version: 4, Handlers: handlers{
		grains.On(current.chargedV3), grains.On(current.labelledByTime), grains.On(refundedV3),
		grains.OnRead(fraud.AuthorizeLookups, assess, authorizeV4), fraud.OnSent(suspected),
	}},
	{Version: 5, Handlers: handlers{
		grains.On(current.chargedV3), grains.On(labelled), grains.On(refundedV3),
		grains.OnRead(fraud.AuthorizeLookups, assess, authorizeV4), fraud.OnSent(suspected), grains.Query(profile),
	}},
}

const v3 logic = 0

// chargedV3 forgets the id of a charge together with its record.
func (g logic) chargedV3(t *grains.Turn, s *accountv1.Account, e *accountv1.Charged) error {
	return g.applyCharge(t, s, e, func(ledger, int, int64) {})
}

// refundedV3 forgets the id of a refund together with its record.
func refundedV3(t *grains.Turn, s *accountv1.Account, e *accountv1.Refunded) error {
	return applyRefund(t, s, e, func(ledger, *refund) {})
}

// labelledByTime gives an imported label the same rank as any other.
func (g logic) labelledByTime(t *grains.Turn, s *accountv1.Account, e *accountv1.Labelled) error {
	return g.applyLabel(t, s, e, false)
}

// authorizeV4 takes any payment under a known id for a retry.
func authorizeV4(t *grains.Turn, s *accountv1.Account, e *accountv1.Authorize, a *fraudv1.Assessment) error {
	tx, err := parse(t.EventTime(), s, e)
	if err == nil {
		decide(t, s, e, a, tx, 0)
	}
	return err
}

// authorizeV3 sends the features to the merchant, and a scorer replies.
func authorizeV3(t *grains.Turn, s *accountv1.Account, e *accountv1.Authorize) error {
	tx, err := parse(t.EventTime(), s, e)
	if err != nil {
		return err
	}
	l := ledgerOf(s)
	features := v3.features(s, l, tx)
	countAttempt(s, l, tx)
	vet := &merchantv1.Vet{
		TransactionId: e.TransactionId, Account: t.Key(), AmountCents: tx.cents, Currency: tx.total().Currency,
		Features: features.List(), Token: t.Defer(),
	}
	vet.AccountScore, vet.AccountReasons = fraud.Signs(&features, uint32(v3))
	t.Send("merchant/"+e.Merchant, vet)
	return nil
}

const alertScore = 700

func chargedV2(t *grains.Turn, s *accountv1.Account, e *accountv1.Charged) error {
	if err := chargedV1(t, s, e); err != nil {
		return err
	}
	if s.Score >= alertScore {
		alert(t, s, e)
	}
	return nil
}

func chargedV1(t *grains.Turn, s *accountv1.Account, e *accountv1.Charged) error {
	at := t.EventTime().UnixMicro()
	hour, seen := window.Hour(at), window.Hour(s.LastAtMicros)
	newest := max(hour, seen)
	w := charges(s)
	w.Advance(seen, newest)
	score(s, e, at)
	w.Add(newest, hour, e.AmountCents)
	total(s, e.AmountCents, at)
	addRecent(s, e, at)

	t.Send("merchant/"+e.Merchant, &merchantv1.Seen{
		TransactionId: e.TransactionId, Account: t.Key(), AmountCents: e.AmountCents,
	})
	return nil
}

func labelledV1(t *grains.Turn, s *accountv1.Account, e *accountv1.Labelled) error {
	id := hash64(e.TransactionId)
	i := slices.Index(s.LabelHashes, id)
	switch {
	case i >= 0 && s.LabelFrauds[i] == e.Fraud:
		return nil
	case i >= 0:
		s.LabelFrauds[i] = e.Fraud
	default:
		s.LabelHashes = window.Put(s.LabelHashes, len(s.LabelHashes), id, maxLabels)
		s.LabelFrauds = window.Put(s.LabelFrauds, len(s.LabelFrauds), e.Fraud, maxLabels)
		s.LabelledCount++
		if !e.Fraud {
			return nil
		}
	}
	if e.Fraud {
		s.FraudCount++
		s.LastFraudAtMicros = max(s.LastFraudAtMicros, e.ChargedAtMicros)
	} else if s.FraudCount--; s.FraudCount == 0 {
		s.LastFraudAtMicros = 0 // with others left, the time of the newest of them is not known any more
	}
	t.Send("merchant/"+e.Merchant, &merchantv1.Flagged{
		TransactionId: e.TransactionId, Account: t.Key(), ChargedAtMicros: e.ChargedAtMicros, Withdrawn: !e.Fraud,
	})
	return nil
}

func authorizeV1(t *grains.Turn, s *accountv1.Account, e *accountv1.Authorize) error {
	at := t.EventTime().UnixMicro()
	s.AuthorizeCount++
	// what it would score is found out on a copy: it may never take place
	would := proto.CloneOf(s)
	moveOn(would, at)
	score(would, &accountv1.Charged{Merchant: e.Merchant, AmountCents: e.AmountCents}, at)
	t.Send("merchant/"+e.Merchant, &merchantv1.Vet{
		TransactionId: e.TransactionId, Account: t.Key(), AmountCents: e.AmountCents, Token: t.Defer(),
		AccountScore: would.Score, AccountReasons: would.Reasons,
	})
	return nil
}

func alert(t *grains.Turn, s *accountv1.Account, e *accountv1.Charged) {
	t.Publish(alertStream, &accountv1.Alert{
		TransactionId: e.TransactionId, Merchant: e.Merchant, AmountCents: e.AmountCents,
		ChargedAtMicros: t.EventTime().UnixMicro(), Score: s.Score, Reasons: s.Reasons,
	})
}
