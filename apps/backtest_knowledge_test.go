package apps_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (r till) backtest(source string) *appv1.BacktestReport {
	ctx, a := r.t.Context(), r.app()
	parsed, err := spec.Parse(source)
	r.must(err)
	draft, err := plan.DraftIn(a.State, parsed)
	r.must(err)
	reader := history.NewSerialReader(a, r.Locate)
	q := backtest.Query{App: draft, Event: draft.Event("pay"), Active: a.Active, CacheBytes: 1,
		Journaled: backtest.Unchanged(a.Active, draft.Active),
		SpecOf:    func(uint32) (*appv1.Spec, error) { return a.Active.Spec, nil }}
	q.Deleted, err = reader.Deleted(ctx)
	r.must(err)
	q.Lists, err = r.Lists.Read(ctx, parsed)
	r.must(err)
	report, err := backtest.Compare(ctx, q, reader, backtest.Output{})
	r.must(err)
	return report
}

// editChanges returns the ids of the payments whose outcome a file changes.
func (r till) editChanges(source string) string {
	var ids []string
	for _, change := range r.backtest(source).EditChanges {
		ids = append(ids, change.Examples...)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// Each draft declines the payment of 1 cent. That changes another one only if it counted, and broke the limit by 1.
func TestBacktestBlamesAnEditOnlyForItsOwnEffects(t *testing.T) {
	t.Parallel()
	const hour = time.Hour
	active := tillFile{
		top:   tillRates + "derive: {v: 'cents * lists.rates[shop].eur', room: '999 + lists.rates[shop].eur - shop.spent'}",
		shop:  "spent: {sum: pay.v, over: 1d, outcome: approve, unless: failed}",
		rules: "{name: limit, when: v > room, then: decline}"}
	overLimit := func(r till) {
		r.pay("tiny", "c", 3*hour, 1)
		r.pay("first", "other", 2*hour, 600)
		r.pay("second", "c", hour, 600)
	}
	for name, c := range map[string]struct {
		story func(till)
		want  string
	}{
		"history after going live": {func(r till) {
			r.pay("live", "c", 0, 1000)
			r.pay("over", "c", 0, 2)
			r.sendHistory("pay", r.payment("old", "c", 5*hour, 600), r.payment("tiny", "c", 4*hour, 1))
		}, "tiny"},
		"history before going live": {func(r till) {
			r.sendHistory("pay", r.payment("old", "c", 5*hour, 600), r.payment("tiny", "c", 4*hour, 1))
			r.pay("live", "c", 0, 400)
		}, "live tiny"},
		"late event": {func(r till) {
			r.pay("tiny", "c", 200*hour, 1)
			r.pay("first", "c", 199*hour, 600)
			r.pay("today", "c", 0, 600)
			r.pay("over", "c", 198*hour, 600)
			r.pay("fits", "c", 197*hour, 400)
		}, "fits tiny"},
		"late label": {func(r till) {
			overLimit(r)
			r.sendAs("void", true, fmt.Sprintf(`{"pay":"first","at":%d}`, r.Now().Add(-2*hour).Unix()))
			r.pay("fits", "c", 0, 1000)
		}, "fits tiny"},
		"retraction": {func(r till) {
			overLimit(r)
			r.takeBack("pay", "first")
		}, "tiny"},
		"erasure": {func(r till) {
			overLimit(r)
			r.erase("card", "other")
		}, "tiny"},
		"changed list": {func(r till) {
			overLimit(r)
			r.setRate(500)
		}, "tiny"},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newTill(t, active)
			r.setRate(1)
			c.story(r)
			draft := active
			draft.rules += ", {name: tiny, when: cents == 1, then: decline}"
			for _, edit := range [][2]string{{}, {"1d", "25h"}, {"cents *", "1 * cents *"}} {
				got := r.editChanges(strings.Replace(draft.String(), edit[0], edit[1], 1))
				if got != c.want {
					t.Errorf("with %q: the edit changes %q, want %q", edit[1], got, c.want)
				}
			}
		})
	}
}

// The model was untrained at the live payment. With the later import, either version would have declined it.
func TestBacktestTrainsBothModelsOnLaterHistory(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		file := tillFile{top: "models: {risk: {learn: failed, inputs: [cents]}}",
			rules: "{name: risky, when: card == 'c' && risk > 0.5, then: decline}"}
		r := newTill(t, file)
		r.pay("live", "c", 0, 900)
		var payments, labels []string
		for id := range 600 {
			age, failed := time.Duration(2000-id)*time.Hour, id%4 == 0
			payments = append(payments, r.payment(id, fmt.Sprint(id), age, map[bool]int{true: 900, false: 5}[failed]))
			labels = append(labels, fmt.Sprintf(`{"id":"%d","value":%t,"at":%d}`, id, failed, r.Now().Add(-age).Unix()))
		}
		r.sendHistory("pay", payments...)
		r.sendHistory("failed_label", labels...)
		got := r.editChanges(strings.Replace(file.String(), "[cents]", "[cents, card.n]", 1))
		if got != "" {
			t.Errorf("a constant input changes %q", got)
		}
	})
}

func TestBacktestOfAnEditedValueIgnoresTheRatesOfItsBackfill(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTill(t, tillFile{top: tillRates})
		r.setRate(1)
		r.pay("first", "c", 0, 400)
		r.pay("second", "c", 0, 300)
		file := tillFile{top: tillAtRate, card: "spent: {sum: pay.v}",
			rules: "{name: limit, when: card.spent + v > 1000, then: decline}"}.String()
		r.apply(file)
		r.fill(nil)
		r.setRate(2)
		got := r.backtest(strings.Replace(file, "cents *", "1 * cents *", 1))
		if len(got.EditChanges) > 0 || !strings.Contains(fmt.Sprint(got.Warnings), "replaces card.spent, v,") {
			t.Errorf("a factor of 1 changes %v, with the warnings %q", got.EditChanges, got.Warnings)
		}
	})
}
