package lives_test

import model "github.com/granary-dev/granary/test/lives"

// includeUnless may give the label fraud an unless, and then prefers the features that it changes.
func (g *generator) includeUnless() {
	if g.include("checkout/unless", 0.3) {
		g.draft("a failed payment is void for fraud", func(a *model.App) { a.FraudUnlessFailed = true })
	}
	if g.uses["checkout/unless"] || g.uses["checkout/switch-unless"] {
		rate := parseShape("rate:fraud")
		g.shapes = append(g.shapes, rate, rate, rate, rate)
	}
}

func (g *generator) switchUnless() {
	g.edit("switch whether fraud has unless", func(a *model.App) { a.FraudUnlessFailed = !a.FraudUnlessFailed })
}

// includeNetAmounts may let sums of amounts take unless and outcome, and then prefers them.
func (g *generator) includeNetAmounts() {
	if g.include("amounts/net", 0.3) {
		refunded, disputed := parseShape("sum:refunded.amount"), parseShape("sum:disputed.amount")
		g.shapes = append(g.shapes, refunded, refunded, refunded, disputed, disputed, disputed)
	}
}

func (g *generator) filtersAmounts(f model.Feature) bool {
	return f.Field == "amount" && g.uses["amounts/net"]
}
