package lives_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

// backtest has a report, and each payment's outcome under the active version and under the tested file.
type backtest struct {
	*appv1.BacktestReport
	active, tested map[string]string
}

func (r *run) backtest(file string, from *timestamppb.Timestamp) backtest {
	b := backtest{active: map[string]string{}, tested: map[string]string{}}
	for _, p := range r.model.Stored("pay") {
		b.active[p.ID] = p.Outcome
		b.tested[p.ID] = p.Outcome
	}
	req := &appv1.BacktestAppRequest{Source: file, From: from, WithChanged: true, WithEdited: true}
	for _, res := range receiveAll(appv1.NewBacktestServiceClient(r.conn).BacktestApp(r.ctx, req)) {
		b.BacktestReport = res.Report
		for _, c := range res.Changed {
			b.active[c.Id] = c.ActiveOutcome
			b.tested[c.Id] = c.Outcome
		}
	}
	return b
}

// checkBacktestFeatures compares a backtest's counts and sums with the training set. A backtest returns no values, so
// shadow rules count the odd ones.
func (r *run) checkBacktestFeatures() {
	const reader = "backtest of features"
	var rules []string
	for name, c := range sorted(r.app().Columns()) {
		countsOwnDecisions := c.Outcome != "" || c.OfDecisions()
		if (c.Aggregate == "count" || c.Aggregate == "sum") && !countsOwnDecisions {
			rules = append(rules,
				fmt.Sprintf("{name: %s, when: 'int(%s) %% 2 == 1', then: review, shadow: true}", sqlName(name), name))
		}
	}
	rows, b := r.trainingSet(), r.backtest(r.app().File(rules...), nil)
	r.compare(reader, "the number of events", int(b.Tested.GetEvents()), model.Exactly(len(rows)))
	r.compare(reader, "what shadow rules change", fmt.Sprint(b.EditChanges), model.Exactly("[]"))
	shadows := slices.DeleteFunc(b.Rules, func(rule *appv1.BacktestRule) bool { return !rule.Shadow })
	r.compare(reader, "the number of shadow rules", len(shadows), model.Exactly(len(rules)))
	for _, rule := range shadows {
		odd := 0
		for _, row := range rows {
			value, _ := row.get(rule.Name).Value.(float64)
			odd += int(value) % 2
		}
		r.compare(reader, "the number of odd values of "+rule.Name, int(rule.Matched), model.Exactly(odd))
	}
}

// checkBacktestOfEdit tests another limit. With a budget, each changed outcome can change later ones.
func (r *run) checkBacktestOfEdit(limit int, from time.Duration) {
	edited := r.app().Clone()
	edited.Limit = limit
	b := r.backtest(edited.File(), nil)
	r.checkBlame(&edited, b)
	r.checkBothOutcomes(&edited, b)
	ranged := r.backtest(edited.File(), timestamp(from))
	for _, p := range r.paymentsFrom(from) {
		r.compare("ranged backtest", "the active outcome of "+p.ID, ranged.active[p.ID], model.Exactly(b.active[p.ID]))
		r.compare("ranged backtest", "the file's outcome of "+p.ID, ranged.tested[p.ID], model.Exactly(b.tested[p.ID]))
	}
}

func (r *run) checkBothOutcomes(edited *model.App, b backtest) {
	warned := strings.Contains(fmt.Sprint(b.Warnings), "of the live events arrived late")
	if !r.model.HasLateArrivals() {
		r.compare("backtest", "whether it warns of late events", warned, model.Exactly(false))
	}
	r.checkOutcomes("the active outcome of ", r.app(), b.active, warned)
	r.checkOutcomes("the file's outcome of ", edited, b.tested, warned)
}

// checkOutcomes checks that each outcome follows from the others.
func (r *run) checkOutcomes(what string, a *model.App, outcomes map[string]string, warned bool) {
	payments := r.model.Stored("pay")
	for i, p := range payments {
		switch {
		case !isSampled(i, len(payments)):
		case warned && r.model.TestedTooEarly(a, p, outcomes):
			r.counts["left out for a known fault: the order of a backtest"]++
		default:
			r.compare("backtest", what+p.ID, outcomes[p.ID], r.model.Backtest(a, p, outcomes))
		}
	}
}

// checkBlame checks that each change that is blamed on the edit follows from the new limit or from another such change.
func (r *run) checkBlame(edited *model.App, b backtest) {
	const reader = "backtest's blame"
	a := r.app()
	blamed := slices.DeleteFunc(r.model.Stored("pay"), func(p *model.Record) bool {
		return b.active[p.ID] == b.tested[p.ID]
	})
	for _, p := range blamed {
		direct := a.DecideAgain(p, nil) != edited.DecideAgain(p, nil)
		indirect := slices.ContainsFunc(blamed, func(other *model.Record) bool { return a.Influences(other, p) })
		r.compare(reader, "whether the edit changes "+p.ID, true, model.Exactly(direct || indirect))
	}
	reported := 0
	for _, change := range b.EditChanges {
		reported += int(change.Events.Events)
	}
	r.compare(reader, "the number of changes", reported, model.Exactly(len(blamed)))
}
