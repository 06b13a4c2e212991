// Package checkout simulates a shop's payments and chargebacks, to test models whose declines are obeyed.
//
// Most payments are genuine whatever their amount and hour. Large amounts are nearly always fraud, and so are tiny
// ones at night from half-way on. One in twenty payments of each pattern is genuine, and no input tells it apart.
package checkout

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	days, perDay = 400, 120
	day          = 24 * time.Hour
	// pauseEvery is the number of days between two pauses. Fewer trainings keep the tests short.
	pauseEvery = 4
)

var seed = flag.Uint64("checkout-seed", 1, "seed of the simulated checkout")

// Start is the time of the first payment. All are before End.
var (
	Start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	End   = Start.Add(days * day)
)

// Payment is one attempt to pay.
type Payment struct {
	ID, Card, Shop string
	Cents          int64
	At             time.Time

	fraud bool
}

// Decider is the system under test.
type Decider interface {
	Declines(Payment) bool
	// Charge says that a payment took place, and Chargeback that it was a fraud.
	Charge(Payment)
	Chargeback(p Payment, at time.Time)
	// Pause lets a training run.
	Pause()
}

// Result counts the frauds, and the declines of frauds and of genuine payments.
type Result struct {
	Frauds, Stopped, Refused int
	// ByPeriod has the percentage of the frauds that were declined in each 20 days.
	ByPeriod []int
}

// Run sends 400 days of payments. If the declines are obeyed, a declined payment is neither charged nor charged back.
func Run(d Decider, obeyed bool) (r Result) {
	random := rand.New(rand.NewPCG(*seed, 0))
	due := map[int][]Payment{}
	var before Result
	for today := range days {
		for _, p := range due[today] {
			d.Chargeback(p, Start.Add(time.Duration(today)*day))
		}
		if today%pauseEvery == 0 {
			d.Pause()
		}
		for i := range perDay {
			p, reported := newPayment(random, today*perDay+i), today+3+random.IntN(8)
			declined := d.Declines(p)
			r.count(p, declined)
			if declined && obeyed {
				continue
			}
			d.Charge(p)
			if p.fraud {
				due[reported] = append(due[reported], p)
			}
		}
		if today%20 == 19 {
			r.ByPeriod = append(r.ByPeriod, 100*(r.Stopped-before.Stopped)/(r.Frauds-before.Frauds))
			before = r
		}
	}
	return r
}

func (r *Result) count(p Payment, declined bool) {
	if p.fraud {
		r.Frauds++
	}
	switch {
	case declined && p.fraud:
		r.Stopped++
	case declined:
		r.Refused++
	}
}

func newPayment(random *rand.Rand, number int) Payment {
	p := Payment{ID: fmt.Sprint(number), Card: fmt.Sprint(random.IntN(3000)), Shop: fmt.Sprint(random.IntN(200)),
		At: Start.Add(time.Duration(number) * (day / perDay))}
	between := func(low, high float64) int64 { return int64(low * math.Pow(high/low, random.Float64())) }
	fraudShare := 0.001
	switch kind := random.Float64(); {
	case kind < 0.04:
		p.Cents, fraudShare = between(30_000, 90_000), 0.95
	case kind < 0.05: // too doubtful to decline, so its examples keep coming
		p.Cents, fraudShare = between(20_000, 30_000), 0.3
	case kind < 0.25 && p.At.Hour() < 5 && number >= days*perDay/2:
		p.Cents, fraudShare = between(100, 300), 0.95
	case p.At.Hour() < 5:
		p.Cents = between(300, 20_000)
	default:
		p.Cents = between(100, 20_000)
	}
	p.fraud = random.Float64() < fraudShare
	return p
}
