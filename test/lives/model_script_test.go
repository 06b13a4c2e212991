package lives

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// maxScripted events keep a flood exact, and its test within the size of a file.
const maxScripted = 100

// script writes the steps of a test, with the expectations of a model that gets the same steps.
type script struct {
	file
	*Model
	app *App
}

// Tests returns a section tests for a version. A test has one version and no corrections, so it sends every event that
// was ever stored, as a live one. keys has the number of each entity's keys.
func (m *Model) Tests(a *App, carts Carts, keys map[string]int) string {
	s := &script{Model: New(), app: a}
	s.Apply(a)
	s.Activate()
	s.line("tests:")
	s.line("  events:")
	s.replay(m)
	for _, entity := range Entities {
		for key := 1; key <= keys[entity] && len(a.FeaturesOf(entity)) > 0; key++ {
			s.get(entity, key)
		}
	}
	s.getCounters(s.Calls(Carts{}))
	if a.HasTimer() {
		s.line("  timers:")
		s.replayCarts(carts)
	}
	return s.String()
}

func (s *script) step(format string, args ...any) { s.line("  - {"+format+"}", args...) }

func timeText(at time.Duration) string { return Epoch.Add(at).Format(time.RFC3339Nano) }

func (s *script) replay(life *Model) {
	records := life.Records[:min(len(life.Records), maxScripted)]
	for i, r := range records {
		if s.app.HasList() && (i == 0 || r.tax != s.Tax) {
			s.Tax = r.tax
			s.step("list: taxes, entries: {ayr: {factor: %d}, bath: {factor: %[1]d}, cork: {factor: %[1]d}}", r.tax)
		}
		if i == len(records)/2 {
			s.block(life.Blocked)
		}
		s.Clock = max(s.Clock, r.sent, r.At).Truncate(time.Microsecond)
		s.send(r.Event)
		for _, d := range life.deletions {
			if d.expired && d.at > r.Arrived && (i+1 == len(life.Records) || d.at < life.Records[i+1].Arrived) {
				s.Expire(d.entity, d.key)
			}
		}
	}
}

func (s *script) block(towns map[string]bool) {
	for _, town := range slices.Sorted(maps.Keys(towns)) {
		s.Blocked[town] = true
		s.step("block: town, key: %s", town)
	}
}

// send takes an event that was undone and sent again for a retry.
func (s *script) send(e Event) {
	earlier := s.Select(func(r *Record) bool { return r.Type == e.Type && r.ID == e.ID && e.Type != "fraud_label" })
	if len(earlier) > 0 {
		e = earlier[0].Event
	}
	expect, decision := "refused: false", Decision{}
	switch {
	case e.Type != "pay":
	case len(earlier) > 0:
		expect = "outcome: " + earlier[0].Outcome
	default:
		expect, decision = s.decide(e)
	}
	s.step("send: %s, at: %s, with: '%s', expect: {%s}", e.Type, timeText(s.Clock), e.JSON(), expect)
	if len(earlier) == 0 {
		s.Store(s.app, e, Live, decision)
	}
}

func (s *script) decide(p Event) (expect string, d Decision) {
	d.Saw = map[Column]Reading{}
	features := map[string]any{}
	for name, column := range s.app.Columns() {
		value := only(s.Decision(column, p, Live))
		d.Saw[column] = Reading{Value: value}
		if !s.TooLate(column, p, Live) {
			features[name] = value
		}
	}
	d.Outcome = s.Decide(s.app, p, d.Saw[s.app.Column(s.app.Spent())].Value)
	return "outcome: " + d.Outcome + ", " + featuresText(features), d
}

func (s *script) get(entity string, key int) {
	features := map[string]any{}
	for _, name := range s.app.FeaturesOf(entity) {
		features[name] = only(s.Read(s.app.Define(s.app.Features[name]), key, s.Clock))
	}
	s.step("get: %s, key: %s, at: %s, expect: {%s}", s.app.Name(entity), KeyText(key, s.app.Rekeyed[entity]),
		timeText(s.Clock), featuresText(features))
}

// only returns Unspecified unless the manual allows exactly one value.
func only(allowed Allowed) any {
	values := slices.Compact(slices.Collect(allowed))
	if len(values) > 1 {
		return Unspecified{}
	}
	return values[0]
}

func featuresText(features map[string]any) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(features)) {
		switch value := features[name].(type) {
		case nil:
			pairs = append(pairs, name+": null")
		case string:
			pairs = append(pairs, name+": "+value)
		case float64:
			pairs = append(pairs, strings.TrimSuffix(fmt.Sprintf("%s: %.7f", name, value), ".0000000"))
		}
	}
	return "features: {" + strings.Join(pairs, ", ") + "}"
}

func (s *script) replayCarts(life Carts) {
	carts := Carts{Edit: s.app.TimerEdit}
	var now time.Duration
	expectFired := func() {
		before := len(carts.Fired)
		carts.Advance(now)
		expect := fmt.Sprint("count: ", len(carts.Fired)-before)
		if fired := carts.Fired[before:]; len(fired) == 1 {
			expect += fmt.Sprintf(", features: {id: %s, at: %s}", fired[0].ID, timeText(fired[0].Deadline))
		}
		s.step("fired: abandoned, at: %s, expect: {%s}", timeText(now), expect)
	}
	for _, e := range life.Events {
		now = e.Arrived.Truncate(time.Microsecond)
		expectFired()
		s.step("send: %s, after: 0s, with: {id: %s, at: %s, cart: %d}", e.Type(), e.ID, timeText(e.At), e.Cart)
		carts.Store(&CartEvent{ID: e.ID, Cart: e.Cart, Buys: e.Buys, At: e.At, Arrived: now})
	}
	now += time.Hour
	expectFired()
	s.getCounters(New().Calls(carts))
}

func (s *script) getCounters(all Calls) {
	if !s.app.Counts {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		s.step("get: counter, key: %s, expect: {state: {count: %d}}", key, len(all[key]))
	}
}
