package eval

import (
	"time"

	"github.com/granary-dev/granary/dataset"
)

const twoLineRule = "two-line rule"

// addBaselines leaves out those that need what the cases lack.
func (s *scoredSet) addBaselines(cases []fraudCase, withRule, withAccounts bool) {
	add := func(wanted bool, method string, score func(fraudCase) float64) {
		if wanted {
			s.baselines = append(s.baselines, ranker{method, column(cases, score)})
		}
	}
	add(withRule, twoLineRule, func(c fraudCase) float64 { return float64(indicator(c.flagged)) })
	add(s.priced, "amount", func(c fraudCase) float64 { return float64(c.cents) })
	add(true, "chance", func(fraudCase) float64 { return 0 })
	add(withAccounts, s.terms.cases+" in 24 h", func(c fraudCase) float64 { return float64(c.dailyCharges) })
	if withRule {
		s.detectors = append(s.detectors, detector{twoLineRule, column(cases, func(c fraudCase) bool { return c.flagged })})
	}
}

// fraudRule flags a charge above three times the account's mean, or at a merchant whose latest label is fraud.
type fraudRule struct {
	delay       time.Duration
	pending     labelQueue
	spent       map[[2]string]spending // by account and currency
	compromised map[string]bool
}

type spending struct{ count, cents float64 }

func newFraudRule(delay time.Duration) *fraudRule {
	return &fraudRule{delay: delay, spent: map[[2]string]spending{}, compromised: map[string]bool{}}
}

// next decides on a charge, then learns from it.
func (r *fraudRule) next(t dataset.Transaction) bool {
	for _, old := range r.pending.until(t.Time.Add(-r.delay)) {
		r.compromised[old.Merchant] = old.Fraud
	}
	r.pending = append(r.pending, t)
	key, cents := [2]string{t.Account, t.Currency}, float64(t.Cents)
	s := r.spent[key]
	r.spent[key] = spending{s.count + 1, s.cents + cents}
	return cents*s.count > 3*s.cents || t.Merchant != "" && r.compromised[t.Merchant]
}

// dailyCharges holds the times of each account's charges in the last 24 hours.
type dailyCharges map[string][]time.Time

// next adds a charge and returns its account's count.
func (d dailyCharges) next(t dataset.Transaction) int {
	times := append(d[t.Account], t.Time)
	for t.Time.Sub(times[0]) >= day {
		times = times[1:]
	}
	d[t.Account] = times
	return len(times)
}
