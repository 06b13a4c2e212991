package apps_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	day                    = 24 * time.Hour
	shopDays, ordersPerDay = 90, 80
	// laterDays follow, with one payment each, until the shop's last day is mature.
	laterDays = 62
)

var opening = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

type object = map[string]any

// attempt is one card's attempt to pay an order.
type attempt struct {
	id, customer, card, device, country string
	at                                  time.Duration
	cents                               int
	// failed and fraud are what Stripe will have reported in the end, unless the app declines the attempt.
	failed, fraud bool
	// declined and reviewed are the outcomes. The shop ships a reviewed order anyway.
	declined, reviewed bool
}

// message is an attempt's request for a decision, or one of its webhooks.
type message struct {
	*attempt
	arrives time.Duration
	webhook object
}

// shop is generated in advance, so that the app's decisions do not change the later random choices.
type shop struct {
	random   *rand.Rand
	attempts []*attempt
	// messages are in order of arrival.
	messages []message
}

func newShop(seed uint64) *shop {
	s := &shop{random: rand.New(rand.NewPCG(seed, 0))}
	for i := range time.Duration(shopDays * ordersPerDay) {
		s.order(i*(day/ordersPerDay), s.chance(0.08))
	}
	for i := range time.Duration(laterDays) {
		id := fmt.Sprint("later", int(i))
		a := &attempt{id: id, customer: id, card: id, at: (shopDays + i) * day}
		s.messages = append(s.messages, message{attempt: a, arrives: a.at})
	}
	slices.SortStableFunc(s.messages, func(a, b message) int { return cmp.Compare(a.arrives, b.arrives) })
	return s
}

func (s *shop) chance(p float64) bool { return s.random.Float64() < p }

func (s *shop) upTo(d time.Duration) time.Duration { return time.Duration(s.random.Int64N(int64(d))) }

// order tries up to three cards. Most thieves resemble other new customers, so the model cannot stop them all.
func (s *shop) order(at time.Duration, isThief bool) {
	who := fmt.Sprint("regular", s.random.IntN(500))
	if isThief || s.chance(0.4) {
		who = fmt.Sprint("new", len(s.attempts))
	}
	a := attempt{customer: who, device: who, country: "DE", cents: int(6000 * math.Exp(0.4*s.random.NormFloat64()))}
	failures := 0.1
	if isThief {
		failures = 0.3
	}
	if isThief && s.chance(0.3) {
		a.device, a.country = fmt.Sprint("ring", s.random.IntN(3)), "US"
	}
	for n := range 3 {
		a.id, a.card = fmt.Sprint("try", len(s.attempts)), fmt.Sprint(who, "-", n)
		a.at, a.failed = at+time.Duration(n)*time.Minute, s.chance(failures)
		a.fraud = isThief && !a.failed
		s.pay(new(a))
		if !a.failed {
			return
		}
	}
}

func (s *shop) pay(a *attempt) {
	request := message{attempt: a, arrives: a.at}
	s.attempts, s.messages = append(s.attempts, a), append(s.messages, request)
	metadata := object{"attempt": a.id}
	if a.failed {
		s.notify(a, time.Second, "charge.failed", object{"id": "ch_" + a.id, "metadata": metadata})
		s.notify(a, time.Second, "payment_intent.payment_failed", object{"id": "pi_" + a.id, "metadata": metadata})
		return
	}
	s.notify(a, time.Second, "charge.succeeded", object{"id": "ch_" + a.id, "metadata": metadata})
	switch {
	case a.fraud:
		s.dispute(a, "fraudulent", "lost")
	case s.chance(0.003):
		s.dispute(a, "fraudulent", "won")
	case s.chance(0.01):
		s.dispute(a, "product_not_received", "lost")
	}
	if a.fraud && s.chance(0.4) {
		s.notify(a, s.upTo(3*day), "radar.early_fraud_warning.created", object{"charge": "ch_" + a.id})
	}
}

func (s *shop) dispute(a *attempt, reason, result string) {
	delay := 3*day + s.upTo(10*day) + s.upTo(20*day)
	in := func(status string) object {
		return object{"id": "dp_" + a.id, "charge": "ch_" + a.id, "reason": reason, "status": status}
	}
	s.notify(a, delay, "charge.dispute.created", in("needs_response"))
	s.notify(a, delay+time.Hour+s.upTo(10*day), "charge.dispute.closed", in(result))
}

// notify delays some webhooks by up to three days, so that they overtake each other. It repeats some, also under
// another id.
func (s *shop) notify(a *attempt, after time.Duration, kind string, about object) {
	id := len(s.messages)
	for repeat := true; repeat; repeat = s.chance(0.15) {
		lag := s.upTo(5 * time.Minute)
		if s.chance(0.2) {
			lag = s.upTo(3 * day)
		}
		if s.chance(0.3) {
			id = len(s.messages)
		}
		s.messages = append(s.messages, message{a, a.at + after + lag, object{"id": fmt.Sprint("evt_", id), "type": kind,
			"created": opening.Add(a.at + after).Unix(), "livemode": true, "data": object{"object": about}}})
	}
}
