package lives_test

import (
	"fmt"
	"math"
	"slices"
	"strings"

	model "github.com/granary-dev/granary/internal/apps/lives"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (g *generator) backtestCosts() {
	limit := 400 + g.IntN(600)
	g.check(fmt.Sprint("backtest the costs of declining above ", limit), func(r *run) { r.checkCosts(limit) })
}

// checkCosts prices each changed payment by its label in the training set.
func (r *run) checkCosts(limit int) {
	const reader, costs = "backtest of costs", "    costs: {fee: 15, margin: 2, review: 7}\n"
	edited := r.app().Clone()
	edited.Limit = limit
	if !slices.Contains(edited.Labels(), "fraud") {
		return
	}
	rows, b := r.trainingSet(), r.backtest(edited.File()+costs, nil)
	changed, unlabelled, gain, failed := 0, 0, 0, false
	for _, p := range r.model.Stored("pay") {
		if b.active[p.ID] == b.tested[p.ID] {
			continue
		}
		changed++
		fraud, known := rows[p.ID].get("fraud").Value.(bool)
		if !known {
			unlabelled++
			continue
		}
		failed = failed || edited.FraudUnlessFailed && rows[p.ID].get("failed").Value == true
		gain += costOf(p, b.active[p.ID], fraud, edited.Stops) - costOf(p, b.tested[p.ID], fraud, edited.Stops)
	}
	got := append(b.Gains, &appv1.BacktestGain{})[0]
	if strings.Contains(fmt.Sprint(b.Doubts), " days") { // a part of the time is left out
		return
	}
	r.compare(reader, "the number of changes", int(got.Events), model.Exactly(changed))
	r.compare(reader, "whether there is a summary", b.Summary != "", model.Exactly(len(rows) > 0))
	if int(got.Unknown) != unlabelled || failed { // the gain includes estimates or failed payments
		return
	}
	if b.Monthly {
		got.Gain *= b.LastTime.AsTime().Sub(b.FirstTime.AsTime()).Hours() / (30 * 24)
	}
	r.compare(reader, "the gain", int(math.Round(got.Gain)), model.Exactly(gain))
}

func costOf(p *model.Record, outcome string, fraud, stops bool) int {
	switch declined := outcome == "decline"; {
	case declined && !stops:
		return 7
	case declined && !fraud:
		return 2 * p.Cents
	case !declined && fraud:
		return p.Cents + 15
	}
	return 0
}
