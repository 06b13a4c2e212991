package demo

import (
	"fmt"
	"math/rand/v2"
	"time"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func init() {
	register(App{
		Kinds:   []string{"account", "merchant"},
		Summary: "Cards make small payments, and a few are stolen. The model learns from labels that come seconds later.",
		Streams: []string{"fraud.alerts"},
		Queries: []Query{{"granary.trainer/fraud", &fraudv1.GetStatus{}}},
		New:     accountPayments,
	})
}

func accountPayments(r *rand.Rand) Generator {
	const active, perCard = 50, 8 // cards are replaced before they break the velocity rule
	var labels []Event
	sent := 0
	return func(time.Time) []Event {
		grain := fmt.Sprint("account/", sent/(active*perCard)*active+sent%active)
		stolen := sent/active%perCard == perCard-1 && r.IntN(3) == 0
		sent++
		charge := &accountv1.Charged{TransactionId: fmt.Sprint("tx-", sent), Merchant: fmt.Sprint(r.IntN(500)),
			AmountCents: 1000 + r.Int64N(2000), Currency: "EUR"}
		if stolen {
			charge.AmountCents *= 5 + r.Int64N(95)
		}
		events := []Event{{Grain: grain, Payload: charge}}
		if stolen && sent%5 == 0 {
			return events // stays open in the review queue
		}
		label := &accountv1.Labelled{TransactionId: charge.TransactionId, Fraud: stolen}
		if labels = append(labels, Event{Grain: grain, Payload: label}); len(labels) > 200 {
			events, labels = append(events, labels[0]), labels[1:]
		}
		return events
	}
}
