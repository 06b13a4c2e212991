package showcase

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	day = 24 * time.Hour

	historyDays, paymentsPerDay = 24, 45
	fraudShare                  = 0.08
	firstCases                  = 5
)

// cards generates the events of the card-fraud example.
type cards struct {
	app
	random         *rand.Rand
	sent, declined int
}

func newCards(a app) *cards { return &cards{app: a, random: rand.New(rand.NewPCG(1, 1))} }

// payment draws from cards and thieves that come and go with the number of payments. Live payments therefore resemble
// the history, although they are thousands of times as frequent.
func (c *cards) payment(at time.Time) (_ event, fraud bool) {
	c.sent++
	card := c.sent/4 + c.random.IntN(60)
	device := fmt.Sprint("phone-", card)
	cents := float64(2000+card*37%100*100) * math.Exp(0.4*c.random.NormFloat64())
	fraud = c.random.Float64() < fraudShare
	if fraud {
		cents *= 1.5 + 5*c.random.Float64()
	}
	switch chance := c.random.Float64(); {
	case fraud && chance < 0.85:
		device = fmt.Sprint("thief-", c.sent/100+c.random.IntN(3))
	case chance < 0.05:
		device = fmt.Sprint("laptop-", card)
	}
	return event{"id": fmt.Sprint("p", c.sent), "at": at.UTC(), "card": fmt.Sprint("c", card), "device": device,
		"shop": fmt.Sprint("s", c.random.IntN(20)), "cents": int(cents)}, fraud
}

func (c *cards) load(ctx context.Context) error {
	err := c.apply(ctx, "card-fraud")
	if err != nil {
		return err
	}
	_, err = c.send(ctx, c.history(time.Now())...)
	if err != nil {
		return err
	}
	err = c.awaitModel(ctx)
	for err == nil && c.declined < firstCases { // history opens no cases
		err = c.pay(ctx, 20)
	}
	return err
}

// history reports the frauds of each day at its end.
func (c *cards) history(now time.Time) (batches []batch) {
	for start := now.Add(-historyDays * day); start.Before(now); start = start.Add(day) {
		payments, labels := batch{name: "payment", history: true}, batch{name: "fraud_label", history: true}
		for i := range paymentsPerDay {
			payment, fraud := c.payment(start.Add(time.Duration(i) * day / paymentsPerDay))
			payments.events = append(payments.events, payment)
			if fraud {
				labels.events = append(labels.events, event{"id": payment["id"], "value": true, "at": start.Add(day).UTC()})
			}
		}
		batches = append(batches, payments, labels)
	}
	return batches
}

// pay sends n live payments, and a chargeback for each fraud that gets through.
func (c *cards) pay(ctx context.Context, n int) error {
	payments, frauds := make([]event, n), make([]bool, n)
	for i := range payments {
		payments[i], frauds[i] = c.payment(time.Now())
	}
	decisions, err := c.send(ctx, batch{name: "payment", events: payments})
	if err != nil {
		return err
	}
	chargebacks := batch{name: "chargeback"}
	for i, d := range decisions {
		if d.Stopped {
			c.declined++
		} else if frauds[i] {
			chargebacks.events = append(chargebacks.events, event{"payment": payments[i]["id"]})
		}
	}
	_, err = c.send(ctx, chargebacks)
	return err
}
