package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Every entity has rateFeature, which covers the events of kind 0.
const rateFeature, labelEvent = "risk", "bad_label"

type appLabel struct {
	number        int // of the event
	value, stored bool
}

// label labels a recent event, or one that is yet to be sent. Retries deliver labels repeatedly and out of order.
func (a *appWorkload) label() {
	w := a.world
	l := &appLabel{number: max(0, len(a.sent)+5-w.rnd.IntN(30)), value: w.chance(0.7)}
	if len(a.labels) > 0 && w.chance(0.3) {
		l.number, l.value = a.labels[w.rnd.IntN(len(a.labels))].number, w.chance(0.3)
	}
	a.labels = append(a.labels, l)
	json := fmt.Sprintf(`{"id":"%d","value":%v,"at":%d}`, l.number, l.value, len(a.labels))
	for attempts := 3; attempts > 0 && !l.stored; attempts-- {
		l.stored = a.call("label "+json, func(h *appHost) error {
			_, err := h.service.Ingest.Send(h.ctx,
				&appv1.SendEventsRequest{App: appName, Event: labelEvent, Events: []string{json}})
			return err
		})
		a.sleep(time.Second)
	}
}

func (a *appWorkload) noteDecisions(events []*appEvent, res *appv1.SendEventsResponse) error {
	decisions := res.Decisions
	for i, d := range decisions {
		e := events[i]
		if d.Row == nil && d.Outcome != "" { // an event whose type only a pending version has gets no decision
			// Only a retry reads the archive, and only a fault keeps it from doing so.
			if a.faultless() || !slices.Contains(res.Duplicates, uint32(i)) {
				return fmt.Errorf("event %d got a decision without features", e.number)
			}
			d.Features, d.Row = e.decision.GetFeatures(), e.decision.GetRow()
		} else if e.decision != nil && e.decision.Row == nil {
			e.decision.Features, e.decision.Row = d.Features, d.Row
		}
		if e.decision != nil && !proto.Equal(e.decision, d) {
			return fmt.Errorf("event %d got the decision %v, and on a retry %v", e.number, e.decision, d)
		}
		e.decision = d
	}
	if events[0].kind == 0 && len(decisions) != len(events) {
		return errors.New("the response has no decisions")
	}
	return nil
}

// journaledEvent is what the journal has of one event.
type journaledEvent struct {
	// first, settled and decided are the seqs of its Event, of its last routing, and of its judgment.
	first, settled, decided     uint64
	judgments, published, cases []*appv1.Decision
	// committed is the position of its Event among the records of all shards.
	committed int
}

// readDecisions also marks the events and labels that are stored without an acknowledgement.
func (a *appWorkload) readDecisions() ([]journaledEvent, error) {
	all := make([]journaledEvent, len(a.sent))
	of := func(json string) *journaledEvent { return &all[gjson.Get(json, "number").Int()] }
	type opened struct {
		*pb.Open
		sender string
	}
	var opens []opened
	records := map[string]*grains.Record{} // by owner and seq
	for position, r := range a.world.journal.records {
		recheck, routing, open := &pb.Recheck{Event: &pb.Event{}}, &pb.Routing{}, &pb.Open{}
		var err error
		switch {
		case r.Type == entry.DeadLetter && slices.Contains(kinds.Owned(), r.Kind):
			return nil, fmt.Errorf("%s has a dead letter: %s", r.grain(), r.Reason)
		case r.Type != entry.Input:
			continue
		case r.Event == string(proto.MessageName(open)):
			if err := open.UnmarshalVT(r.Payload); err != nil {
				return nil, err
			}
			opens = append(opens, opened{open, string(r.Sender.Key)})
			continue
		case r.Event == string(proto.MessageName(&pb.Fetch{})):
			if len(r.Value()) > 0 {
				a.world.count("case fetched")
			} else {
				a.world.count("fetch without a result")
			}
			continue
		case r.Event == app.EventType:
			records[fmt.Sprint(string(r.Key), " ", r.Seq)] = &grains.Record{Event: r.Event, Payload: r.Payload,
				Value: r.Value(), Time: time.UnixMicro(r.Time)}
			err = recheck.Event.UnmarshalVT(r.Payload)
		case r.Event == app.RecheckType:
			err = recheck.UnmarshalVT(r.Payload)
		default:
			continue
		}
		if err = errors.Join(err, routing.UnmarshalVT(r.Value())); err != nil {
			return nil, err
		}
		switch e := recheck.Event; {
		case e.Mark.GetStopped():
			a.world.count("label of a stopped event")
		case e.Mark != nil && !e.Mark.Label.Value:
			a.world.count("label withdrawn")
		case e.Mark != nil:
		case e.Type == labelEvent:
			a.labels[gjson.Get(e.Json, "at").Int()-1].stored = true
		default:
			sent := a.sent[gjson.Get(e.Json, "number").Int()]
			sent.stored = true
			of(e.Json).committed = cmp.Or(of(e.Json).committed, position)
			sent.stopped = sent.stopped || routing.Judgment.GetDecision().GetStopped()
			if err := a.noteRouting(of(e.Json), r, routing); err != nil {
				return nil, err
			}
		}
	}
	for _, o := range opens {
		if eval.Indexed(o.Open) {
			a.world.count("indexed case")
			o.Open, _ = casekind.Resolve(o.Open, records[fmt.Sprint(o.sender, " ", o.Seq)])
		}
		if o.Open == nil {
			return nil, fmt.Errorf("a case points to a record that %s does not have", o.sender)
		} else if j := of(o.Event.Json); o.Judgment != nil {
			j.cases = append(j.cases, o.Judgment.Decision)
		}
	}
	return all, nil
}

func (a *appWorkload) noteRouting(j *journaledEvent, r *journaled, routing *pb.Routing) error {
	if r.Event == app.EventType {
		j.first = r.Seq
	} else if routing.Judgment != nil {
		a.world.count("decision by a recheck")
	}
	if j.settled = r.Seq; routing.Judgment != nil {
		j.decided, j.judgments = r.Seq, append(j.judgments, routing.Judgment.Decision)
	}
	if routing.Token != 0 {
		a.world.count("decision with a call")
	}
	for _, effect := range r.Effects {
		if message := (&appv1.Decided{}); effect.Stream == app.DecisionStream {
			if err := message.UnmarshalVT(decided.Payload(&r.Record, &effect)); err != nil {
				return err
			}
			j.published = append(j.published, message.Decision)
		}
	}
	return nil
}

// checkDecisions compares the responses with the journal, once nothing is on its way.
func (a *appWorkload) checkDecisions() bool {
	all, err := a.readDecisions()
	for i := 0; err == nil && i < len(all); i++ {
		e := a.sent[i]
		err = cmp.Or(all[i].check(e), a.checkOwnFeatures(e, all), a.checkOtherFeatures(e, all))
		if err != nil {
			err = fmt.Errorf("event %d: %w", i, err)
		}
	}
	if err != nil {
		a.world.fail("%v", err)
	}
	return err == nil
}

func (j *journaledEvent) check(e *appEvent) error {
	want := j.judgments[:min(1, len(j.judgments))]
	if e.decision.GetOutcome() != "" {
		want = []*appv1.Decision{proto.CloneOf(e.decision)}
		want[0].Features, want[0].Row = nil, nil
	} else if e.decision != nil { // only a pending version had its type
		want = nil
	}
	if e.kind == 0 && e.stored && len(want) == 0 {
		return errors.New("it is stored without a decision")
	}
	for i, got := range [][]*appv1.Decision{j.judgments, j.published, j.cases} {
		if !slices.EqualFunc(got, want, func(a, b *appv1.Decision) bool { return proto.Equal(a, b) }) {
			return fmt.Errorf("the %s has the decisions %v, want %v", []string{"owner", "stream", "case"}[i], got, want)
		}
	}
	return nil
}

// checkOwnFeatures checks that a decision saw its owner's earlier events, each once, and no later ones. An event that
// waited for a Recheck may be missing.
func (l *ledger) checkOwnFeatures(e *appEvent, all []journaledEvent) error {
	owner, own := appEntities[0], all[e.number]
	for i, name := range e.decision.GetFeatures() {
		name, ok := strings.CutPrefix(name, owner+".")
		if !ok || name == rateFeature {
			continue
		}
		f, counts := l.feature(name), countListed(e.decision.Row.Values[i])
		// A node with an old copy of the app still decides with a removed feature, which gets no more events.
		has := func(v appVersion) bool { return slices.Contains(v.features, f) }
		since := l.versions[slices.IndexFunc(l.versions, has):]
		removed := slices.ContainsFunc(since, func(v appVersion) bool { return !has(v) })
		for _, other := range l.byKey[owner][e.key(owner)] {
			j, least, most := all[other.number], 0, 0
			if other != e && f.takes(other) && j.first != 0 && j.first < own.decided {
				if most = 1; j.settled < own.first && !removed {
					least = 1
				}
			}
			if n := counts[other.number]; n < least || n > most {
				return fmt.Errorf("its decision saw event %d %d times in %s", other.number, n, name)
			}
		}
	}
	return nil
}

// checkOtherFeatures checks that no other entity gave a decision its own event, or any event twice. Of two undisturbed
// decisions, exactly one must count the other.
func (a *appWorkload) checkOtherFeatures(e *appEvent, all []journaledEvent) error {
	for i, column := range e.decision.GetFeatures() {
		entity, name, _ := strings.Cut(column, ".")
		if entity == appEntities[0] || name == rateFeature {
			continue
		}
		f, counts := a.feature(name), countListed(e.decision.Row.Values[i])
		for _, other := range a.byKey[entity][e.key(entity)] {
			if other == e || !f.takes(other) {
				continue
			}
			n := counts[other.number]
			delete(counts, other.number)
			if n > 1 {
				return fmt.Errorf("its decision saw event %d %d times in %s", other.number, n, name)
			}
			if n == 1 && all[other.number].committed > all[e.number].committed {
				a.world.count("held event counted")
			}
			if !f.takes(e) || !a.undisturbed(e) || !a.undisturbed(other) {
				continue
			}
			a.world.count("undisturbed pair")
			n += countListed(other.decision.Row.Values[i])[e.number]
			if n != 1 {
				return fmt.Errorf("it and event %d count each other %d times in %s, want once", other.number, n, name)
			}
		}
		if len(counts) > 0 {
			return fmt.Errorf("its decision saw itself or foreign events in %s: %v", name, counts)
		}
	}
	return nil
}

// undisturbed reports whether no leader can have forgotten an event. Leaders also move without faults, for balance.
func (a *appWorkload) undisturbed(e *appEvent) bool {
	return a.faultless() && !e.failed && e.leaderships == a.leaderships &&
		e.decision != nil && len(e.decision.Unavailable) == 0
}

// checkRate compares a final read with the latest stored label of each stored event. A stopped one needs a label.
func (l *ledger) checkRate(entity, key string, got *appv1.Value) error {
	if !l.final {
		return nil
	}
	bad := map[int]bool{}
	for _, label := range l.labels {
		if label.stored {
			bad[label.number] = label.value
		}
	}
	var events, positives float64
	var want any
	for _, e := range l.byKey[entity][key] {
		_, labelled := bad[e.number]
		if e.kind == 0 && e.stored && (labelled || !e.stopped) {
			if events++; bad[e.number] {
				positives++
			}
			want = positives / events
		}
	}
	if plan.FromProto(got) != want {
		return fmt.Errorf("%s is %v, want %v of %v events", rateFeature, plan.FromProto(got), positives, events)
	}
	return nil
}
