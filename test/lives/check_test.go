package lives_test

import (
	"fmt"
	"time"

	model "github.com/granary-dev/granary/test/lives"
)

// checkSome follows each change. It does not wait for a pending version, so that the next steps can meet its backfill.
func (g *generator) checkSome() {
	p := model.Event{Type: "pay", ID: "preview", At: g.clock + 3*time.Hour}
	g.fillAction(&p)
	g.add("preview "+p.String(), func(r *run) { r.checkPreview(p) })
	past := g.past()
	g.checkIfSettled(fmt.Sprint("read all keys, also at ", past), func(r *run) { r.checkReads(past) })
	if g.chance(0.15) {
		g.checkIfSettled("read the training set", (*run).checkTrainingSet)
	}
}

// readers end a life. The costly ones occur only in some.
var readers = []operation{
	{"reads", 1, 1, func(g *generator) { g.checkAt("read all keys, also at", (*run).checkReads) }},
	{"entity-tables", 0.3, 1, func(g *generator) { g.check("query the entities", (*run).checkEntityTables) }},
	{"event-tables", 0.4, 1, func(g *generator) { g.check("query the events", (*run).checkEventTables) }},
	{"decision-table", 0.4, 1, func(g *generator) { g.check("query the decisions", (*run).checkDecisionTable) }},
	{"training-set", 1, 1, func(g *generator) { g.check("read the training set", (*run).checkTrainingSet) }},
	{"export", 0.4, 1, func(g *generator) { g.checkAt("export the training set from", (*run).checkRangedExport) }},
	{"backtest-features", 0.3, 1, func(g *generator) { g.check("backtest shadow rules", (*run).checkBacktestFeatures) }},
	{"checkout/costs", 0.3, 1, (*generator).backtestCosts},
	{"backtest-edit", 0.5, 1, (*generator).backtestEdit},
}

func (g *generator) checkAll() {
	for _, reader := range g.enable(readers) {
		reader.generate(g)
	}
	if g.uses["time/timers"] && !g.uses["ttl"] {
		g.check("query the fired timers", (*run).checkTimers)
	}
	if g.uses["actors/events"] {
		g.check("read the actors", (*run).checkCounters)
	}
}

func (g *generator) backtestEdit() {
	limit := 400 + g.IntN(600)
	g.checkAt(fmt.Sprintf("backtest declining above %d, also from", limit), func(r *run, from time.Duration) {
		r.checkBacktestOfEdit(limit, from)
	})
}

func (g *generator) checkAt(text string, check func(*run, time.Duration)) {
	at := g.past()
	g.check(fmt.Sprint(text, " ", at), func(r *run) { check(r, at) })
}

// past returns a time at or near that of an event.
func (g *generator) past() time.Duration {
	return pick(g, g.events...).At + pick(g, 0, -time.Second, 12*time.Hour, 3*time.Minute)
}

func (g *generator) check(text string, check func(*run)) {
	g.add(text, func(r *run) {
		r.settle()
		check(r)
	})
}

func (g *generator) checkIfSettled(text string, check func(*run)) {
	g.add(text, func(r *run) {
		if !r.model.Editing {
			check(r)
		}
	})
}
