package lives

import "time"

// view is the part of the history that one reader sees.
type view struct {
	*choices
	// at ends the windows, which also take the events up to ahead later.
	at, ahead time.Duration
	// asOf is a moment in the life of the key.
	asOf Tick
	// computed is set for a row whose value comes from the remaining history.
	computed bool
	// sees selects events and news.
	sees func(*Record) bool
	// keepsErased reports whether an event, or a key as its value, still counts after its erasure at a moment.
	keepsErased func(Definition, Tick) bool
	// forgets says that last and top skip such a value.
	forgets bool
	// outcomes replaces the stored ones in a backtest.
	outcomes map[string]string
}

// value computes a feature of a key.
func (m *Model) value(d Definition, key int, v view) any {
	if key == 0 {
		return nil
	}
	born, deleted := m.lifeOf(d.Entity, key, v.asOf)
	if v.computed && d.Entity == "shop" && m.newest.ShopsExpire {
		born, deleted = m.betweenPauses(key, v, born, deleted)
	}
	if v.ahead > 0 {
		v.ahead = m.newest.aheadOf(d.Feature)
	}
	eventsOf := func(d Definition) []*Record {
		return m.Select(func(r *Record) bool {
			return r.Arrived >= born && r.Arrived <= deleted && d.selects(r, key) && v.counts(d, r)
		})
	}
	events := eventsOf(d)
	if d.Since != "" {
		events = betweenResets(events, eventsOf(d.resets()), v.at)
	}
	if d.Session > 0 {
		events = inSession(events, d.Session, v.at)
	}
	var samples []sample
	for _, r := range events {
		lost := r.lost[d.Field]
		if v.forgets && (r.Erased != 0 || lost != 0) && (d.Aggregate == "last" || d.Aggregate == "top") {
			continue
		}
		if lost != 0 && !v.keepsErased(d, lost) {
			continue
		}
		if d.Source == "line" {
			samples = append(samples, lineSamples(r)...)
			continue
		}
		value, ok := m.input(d, r, v)
		if ok {
			samples = append(samples, sample{r.At, value})
		}
	}
	return aggregate(d.Aggregate, samples, v.at)
}

// lifeOf returns the deletions of a key just before and after a moment.
func (m *Model) lifeOf(entity string, key int, moment Tick) (born, deleted Tick) {
	for _, d := range m.deletions {
		if d.entity != entity || d.key != key {
			continue
		}
		if d.at > moment {
			return born, d.at
		}
		born = d.at
	}
	return born, never
}

// betweenPauses shortens a shop's life if only retracted or erased events have kept it from expiring. News may have
// renewed it too, which the model does not track.
func (m *Model) betweenPauses(key int, v view, born, deleted Tick) (_, _ Tick) {
	remaining := m.Select(func(r *Record) bool { return r.Keys["shop"] == key && r.Retracted == 0 && r.Erased == 0 })
	for i := 1; i < len(remaining); i++ {
		before, after := remaining[i-1], remaining[i]
		switch {
		case after.sent-before.sent <= ShopTTL || v.choose("news has renewed the key", after.Arrived):
		case after.Arrived <= v.asOf:
			born = max(born, after.Arrived)
		default:
			deleted = min(deleted, before.Arrived)
		}
	}
	return born, deleted
}

// selects applies the conditions on the event itself.
func (d *Definition) selects(r *Record, key int) bool {
	eventType := d.Source
	if d.ofLabel() || d.Source == "line" {
		eventType = "pay"
	}
	if r.Type != eventType || d.Above > 0 && r.Cents <= d.Above || d.Source == "line" && len(r.Units()) == 0 {
		return false
	}
	return d.As != "payee" && r.Keys[d.Entity] == key || d.roles && d.As != "payer" && r.Keys["recipient"] == key
}

func (v *view) counts(d Definition, r *Record) bool {
	outcome, replaced := v.outcomes[r.ID]
	if !replaced {
		outcome = r.Outcome
	}
	switch {
	case r.Retracted != 0, d.Outcome != "" && outcome != d.Outcome:
		return false
	case r.At > v.at+v.ahead, d.Over > 0 && r.At <= v.at-d.Over:
		return false
	}
	return v.sees(r) && (r.Erased == 0 || v.keepsErased(d, r.Erased))
}

// input returns what a feature takes from an event, unless its label leaves it out.
func (m *Model) input(d Definition, r *Record, v view) (_ any, ok bool) {
	// Only the news that leaves an event out still reaches it after its erasure.
	verdictOf := func(l label, leavesOut bool) verdict {
		return m.verdict(l, r, func(n *Record) bool {
			reaches := r.Erased == 0 || n.Arrived < r.Erased || leavesOut
			return reaches && n.At <= v.at+v.ahead && v.sees(n)
		})
	}
	label := verdictOf(d.label, d.Unless != "" && !d.ofLabel())
	switch {
	case d.ofLabel() && d.Unless != "" && verdictOf(d.netOf, true).value:
		return nil, false
	case d.Aggregate == "rate" && label.value:
		return 1.0, true
	case d.Aggregate == "rate":
		return 0.0, label.known || !r.stopped() && !label.void
	case d.ofLabel():
		return float64(label.amount), label.value
	}
	return d.field(r, v.choices), !label.value
}

func (d *Definition) field(r *Record, c *choices) any {
	switch d.Field {
	case "town":
		return r.Town
	case "device":
		return KeyText(r.Keys["device"], false)
	case "fee":
		return float64(r.Cents*d.feeFactor + 1)
	case "taxed":
		return float64(r.Cents * r.taxFactor(c))
	case "hop":
		saw, ok := r.Saw[Column{Definition{Feature: DevicePayments, rekeyed: d.deviceRekeyed}, "device"}]
		if !ok || saw.Incomplete {
			return Unspecified{}
		}
		return saw.Value
	}
	return float64(r.Cents)
}
