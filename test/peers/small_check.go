package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"
)

// decision is an answer of a smallServer.
type decision struct {
	outcome, rule string
	// values has the features of all entities, in the order of smallApp.
	values []any
}

// The positions of the features that the rules use.
const (
	cardTries10m = 0
	deviceCards  = 10
)

// scriptedPayments returns payments that fire each rule, fall on the edges of windows, outlast the longest one, and
// repeat earlier ones. Their keys have negative numbers, so no load uses them. They end before the load, which would
// otherwise be a backlog of late events.
func scriptedPayments() (payments []payment) {
	random, at := rand.New(rand.NewPCG(1, 1)), firstPayment-(150*24*time.Hour).Microseconds()
	for i := range 240 {
		if i%25 == 24 {
			payments = append(payments, payments[i-7])
			continue
		}
		card, gap := random.IntN(8), time.Duration(1+random.IntN(3))*6*time.Hour
		if i%120 >= 96 { // a burst
			card, gap = 0, 30*time.Second
		}
		device := card
		if random.IntN(2) == 0 { // a ring
			device = 0
		}
		at += gap.Microseconds()
		payments = append(payments, payment{
			number: i, id: entityKey("payment", -1-i), at: at, cents: randomCents(random), small: true,
			card: entityKey("card", -1-card), device: entityKey("device", -1-device),
			merchant: entityKey("shop", -1-random.IntN(2)),
		})
	}
	return payments
}

// decideAll sends payments in order, in requests of a size.
func decideAll(ctx context.Context, s smallServer, payments []payment, size int) (decisions []decision, _ error) {
	for request := range slices.Chunk(payments, size) {
		answers, err := s.decide(ctx, request)
		if err != nil {
			return nil, err
		}
		decisions = append(decisions, answers...)
	}
	return decisions, nil
}

// checkServer holds every system to the same decisions on scriptedPayments, and returns their number. The shops'
// features may be stale in Granary and PostgreSQL, so only those of Redis are checked.
func checkServer(ctx context.Context, v variant, s smallServer) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*stallTimeout)
	defer cancel()
	payments := scriptedPayments()
	decisions, err := decideAll(ctx, s, payments, v.batch)
	if err != nil {
		return 0, err
	}
	var unique int64
	for i, p := range payments {
		if p.number == i {
			unique++
		}
	}
	return unique, checkDecisions(payments, decisions, v.system() != "redis")
}

// checkDecisions compares the decisions on sequential payments with brute force.
func checkDecisions(payments []payment, decisions []decision, staleShops bool) error {
	if len(decisions) != len(payments) {
		return fmt.Errorf("%d decisions on %d payments", len(decisions), len(payments))
	}
	earlier := map[string][]payment{}
	for i, p := range payments {
		d := decisions[i]
		if p.number != i {
			if !reflect.DeepEqual(d, decisions[p.number]) {
				return fmt.Errorf("the retry of %s got %v, want %v", p.id, d, decisions[p.number])
			}
			continue
		}
		err := checkDecision(p, d, earlier, staleShops)
		if err != nil {
			return fmt.Errorf("the decision on %s: %w", p.id, err)
		}
		for _, key := range []string{p.card, p.device, p.merchant} {
			earlier[key] = append(earlier[key], p)
		}
	}
	return nil
}

func checkDecision(p payment, d decision, earlier map[string][]payment, staleShops bool) error {
	values := d.values
	for _, entity := range smallSpec.Entities {
		if len(values) < len(entity.Features) {
			return fmt.Errorf("it has only %d features", len(d.values))
		}
		if entity.Name != "shop" || !staleShops {
			err := checkFeatures(entity, earlier[p.text(entity.Name)], p.at, values)
			if err != nil {
				return err
			}
		}
		values = values[len(entity.Features):]
	}
	outcome, rule := "approve", ""
	switch {
	case d.values[cardTries10m].(int64) >= 10:
		outcome, rule = "decline", "burst"
	case d.values[deviceCards].(int64) >= 5:
		outcome, rule = "review", "ring"
	}
	if d.outcome != outcome || d.rule != rule {
		return fmt.Errorf("got %s by the rule %q, want %s by %q", d.outcome, d.rule, outcome, rule)
	}
	return nil
}
