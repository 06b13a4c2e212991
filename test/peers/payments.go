package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/loadtest/appload/bruteforce"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// paymentsApp defines the features of all systems: the Lua scripts and the SQL queries are generated from it.
const paymentsApp = `
app: payments
events:
  payment:
    fields: {id: string, at: time, cents: int, card: string, merchant: string, device: string, ip: string}
    id: id
    time: at
entities:
  card:
    key: card
    features:
      payments: {count: payment, over: [1h, 1d, 7d]}
      spent: {sum: payment.cents, over: [1d, 7d]}
      average: {avg: payment.cents, over: 7d}
      largest: {max: payment.cents, over: 7d}
      merchants: {distinct: payment.merchant, over: 7d}
      last_merchant: {last: payment.merchant, over: 7d}
  merchant:
    key: merchant
    features:
      payments: {count: payment, over: [1h, 1d, 7d]}
      revenue: {sum: payment.cents, over: 1d}
      average: {avg: payment.cents, over: 7d}
      smallest: {min: payment.cents, over: 1d}
      largest: {max: payment.cents, over: 1d}
      cards: {distinct: payment.card, over: 1d}
  device:
    key: device
    features:
      payments: {count: payment, over: 1d}
      spent: {sum: payment.cents, over: 1d}
      cards: {distinct: payment.card, over: [1d, 7d]}
`

const (
	longestWindow = 7 * 24 * time.Hour
	// firstPayment is in Unix microseconds.
	firstPayment = 1_000_000_000_000_000
	// busyShare is the fraction of payments that go to merchant 0.
	busyShare = 0.05
	// checkedKeys is the number of each entity's keys whose features are checked.
	checkedKeys = 100
)

var paymentsSpec = mustParse(paymentsApp)

func mustParse(source string) *appv1.Spec {
	s, err := spec.Parse(source)
	if err != nil {
		panic(err)
	}
	return s
}

type payment struct {
	number                         int
	at, cents                      int64
	id, card, merchant, device, ip string
	// small means a payment of smallApp, which calls the merchant a shop and has no ip.
	small bool
}

func (p payment) text(field string) string {
	switch field {
	case "card":
		return p.card
	case "merchant", "shop":
		return p.merchant
	case "device":
		return p.device
	}
	return p.ip
}

func (p payment) json() string {
	b := append(append(make([]byte, 0, 160), `{"id":"`...), p.id...)
	b = time.UnixMicro(p.at).UTC().AppendFormat(append(b, `","at":"`...), time.RFC3339Nano)
	b = strconv.AppendInt(append(b, `","cents":`...), p.cents, 10)
	fields := []string{"card", "merchant", "device", "ip"}
	if p.small {
		fields = []string{"card", "shop", "device"}
	}
	for _, field := range fields {
		for _, part := range [...]string{`,"`, field, `":"`, p.text(field), `"`} {
			b = append(b, part...)
		}
	}
	return string(append(b, '}'))
}

// payments is a seeded sequence of events.
type payments struct {
	seed   uint64
	cards  int
	events int
	// step is the event time between two events.
	step time.Duration
	// small selects the payments of smallApp.
	small bool
	// random means that the first payments of smallApp do not create the cards in order.
	random bool
}

// end is the time at which features are read.
func (s payments) end() int64 { return firstPayment + int64(s.events)*s.step.Microseconds() }

func entityKey(entity string, n int) string { return entity[:1] + strconv.Itoa(n) }

// at returns event i. Every hundredth repeats an earlier one.
func (s payments) at(i int) payment {
	if i%100 == 99 {
		i -= 50
	}
	random := rand.New(rand.NewPCG(s.seed, uint64(i)*0x9e3779b97f4a7c15))
	p := payment{number: i, id: "p" + strconv.Itoa(i), at: firstPayment + int64(i)*s.step.Microseconds(), small: s.small}
	if s.small {
		card := i - i/100 // the first payments create every card
		if s.random || card >= s.cards {
			card = random.IntN(s.cards)
		}
		p.card, p.device = entityKey("card", card), entityKey("device", card)
		p.merchant, p.cents = entityKey("shop", random.IntN(shops)), randomCents(random)
		return p
	}
	card, merchant := random.IntN(s.cards), random.IntN(s.cards/10)
	device := card
	if random.IntN(10) == 0 {
		device = random.IntN(s.cards)
	}
	if random.Float64() < busyShare {
		merchant = 0
	}
	p.card, p.merchant, p.device = entityKey("card", card), entityKey("merchant", merchant), entityKey("device", device)
	p.cents, p.ip = randomCents(random), entityKey("ip", random.IntN(s.cards))
	return p
}

func randomCents(random *rand.Rand) int64 { return 100 + int64(5000*random.ExpFloat64()) }

// windowOf returns the longest window of an entity's features, in microseconds.
func windowOf(entity *appv1.EntitySpec) (longest int64) {
	for _, f := range entity.Features {
		longest = max(longest, f.WindowMicros)
	}
	return longest
}

// check compares the features of an entity's first keys with brute force.
func (s payments) check(entity *appv1.EntitySpec, read func(key string) ([]any, error)) error {
	byKey := map[string][]payment{}
	for n := range checkedKeys {
		byKey[entityKey(entity.Name, n)] = nil
	}
	for i := max(0, s.events-2*int(windowOf(entity)/s.step.Microseconds())); i < s.events; i++ {
		p := s.at(i)
		if events, ok := byKey[p.text(entity.Name)]; ok && p.number == i {
			byKey[p.text(entity.Name)] = append(events, p)
		}
	}
	for key, events := range byKey {
		values, err := read(key)
		if err != nil {
			return err
		}
		err = checkFeatures(entity, events, s.end(), values)
		if err != nil {
			return fmt.Errorf("recount of %s: %w", key, err)
		}
	}
	return nil
}

// checkFeatures compares the values of one key at an event time with brute force over its events.
func checkFeatures(entity *appv1.EntitySpec, events []payment, at int64, values []any) error {
	for i, f := range entity.Features {
		samples := make([]bruteforce.Sample, len(events))
		for j, p := range events {
			samples[j] = bruteforce.Sample{Earliest: p.at, Latest: p.at, Value: p.cents}
			if f.Field.GetType() == appv1.Type_TYPE_STRING {
				samples[j].Value = p.text(f.Field.Name)
			}
		}
		err := bruteforce.Check(f, samples, at, values[i])
		if err != nil {
			return fmt.Errorf("%s.%s: %w", entity.Name, f.Name, err)
		}
	}
	return nil
}
