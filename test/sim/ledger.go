package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	appName = "sim"
	// Keys change after keyEvents events, so that a list of listLength holds all events of a key.
	keyEvents, listLength = 240, 100
)

// appEntities are the entities that a version may have. The first is in all versions, and owns the events.
var appEntities = []string{"card", "shop", "device", "city"}

// ledger knows what an app's features must hold. Every feature lists the numbers of its events, so a read shows which
// event is missing or repeated.
type ledger struct {
	byKey    map[string]map[string][]*appEvent // by entity
	features []appFeature
	versions []appVersion
	kinds    int // of events
	// sent has the events by number, and labels the labels that were sent, in order of their times.
	sent   []*appEvent
	labels []*appLabel
	// final means that nothing is on its way, so all features must agree.
	final bool
}

type appEvent struct {
	number, kind int
	// stored means that the event was acknowledged or read, and absent that a final read lacked it.
	stored, absent bool
	// stopped is that of its journaled decision.
	stopped bool
	// visible is when it was acknowledged with wait_all, or 0.
	visible time.Duration
	// decision is the first that a node returned.
	decision *appv1.Decision
	// leaderships is the world's count when it was first sent.
	leaderships int
	// failed is set if an attempt failed. Others may have counted that attempt before the retry counted them.
	failed bool
}

// appFeature takes the events of one kind, except for multiples of a number that no other feature has.
type appFeature struct {
	entity     string
	kind, skip int
}

type appVersion struct {
	kinds    int
	features []appFeature
	// applied is when its apply began, and follows the number of the version before it.
	applied time.Duration
	follows uint32
}

func eventName(kind int) string { return fmt.Sprint("e", kind) }

func (e *appEvent) key(entity string) string {
	return fmt.Sprint(e.number/keyEvents, "-", e.number%(6-slices.Index(appEntities, entity)))
}

func (e *appEvent) json() string {
	json := fmt.Sprintf(`{"id":"%d","number":%[1]d`, e.number)
	for _, entity := range appEntities {
		json += fmt.Sprintf(",%q:%q", entity, e.key(entity))
	}
	return json + "}"
}

func describe(events []*appEvent) string {
	return fmt.Sprintf("%s %d to %d", eventName(events[0].kind), events[0].number, events[len(events)-1].number)
}

func (f appFeature) takes(e *appEvent) bool { return e.kind == f.kind && e.number%f.skip != 0 }

// String returns the feature's name.
func (f appFeature) String() string {
	return fmt.Sprintf("%s_%s_%d", f.entity, eventName(f.kind), f.skip)
}

// String lists the version's features.
func (v appVersion) String() string { return fmt.Sprint(v.features) }

// decideSource has the outcome skip for the sake of indexed cases. In so short a run, the trainer samples every event
// that is not stopped, and every decline gets a review.
const decideSource = `  %s:
    rules: [{name: indexed, when: number %% 7 < 2, then: skip}, {name: some, when: number %% %d == 0, then: decline}]
    allowed: skip
    stops: [skip, decline]
`

func (v appVersion) source() string {
	source := "app: " + appName + "\nevents:\n"
	for kind := range v.kinds {
		source += fmt.Sprintf("  %s: {id: id, fields: {id: string, number: int, %s: string}}\n", eventName(kind),
			strings.Join(appEntities, ": string, "))
	}
	source += "entities:\n"
	for _, entity := range appEntities {
		header := fmt.Sprintf("  %s:\n    key: %[1]s\n    features:\n      %s: {rate: bad}\n", entity, rateFeature)
		for _, f := range v.features {
			if f.entity == entity {
				source += header + fmt.Sprintf("      %v: {last: %s.number, n: %d, where: number %% %d != 0}\n", f,
					eventName(f.kind), listLength, f.skip)
				header = ""
			}
		}
	}
	source += "labels: {bad: {of: e0, otherwise: false}}\nmodels: {own: {learn: bad}}\ndecide:\n"
	for kind := range v.kinds {
		source += fmt.Sprintf(decideSource, eventName(kind), len(v.features))
	}
	return source
}

func (l *ledger) with(v appVersion, entity string, kind int) appVersion {
	f := appFeature{entity, kind, 10 + len(l.features)}
	l.features = append(l.features, f)
	return appVersion{kinds: max(v.kinds, kind+1), features: append(slices.Clip(v.features), f)}
}

func (l *ledger) firstVersion() appVersion {
	l.kinds, l.byKey = 1, map[string]map[string][]*appEvent{}
	for _, entity := range appEntities {
		l.byKey[entity] = map[string][]*appEvent{}
	}
	return l.with(l.with(appVersion{}, appEntities[0], 0), appEntities[1], 0)
}

// nextVersion rolls back, removes a feature, or adds one, which may be of a new entity or a new kind of event.
func (l *ledger) nextVersion(rnd *rand.Rand) appVersion {
	v, entity := l.versions[len(l.versions)-1], appEntities[rnd.IntN(len(appEntities))]
	switch draw := rnd.IntN(10); {
	case draw < 2 && len(l.versions) > 1:
		return l.versions[rnd.IntN(len(l.versions)-1)]
	case draw < 4 && len(l.versions) > 1 && len(v.features) > 1:
		i := 1 + rnd.IntN(len(v.features)-1)
		return appVersion{kinds: v.kinds, features: slices.Delete(slices.Clone(v.features), i, i+1)}
	case draw == 4:
		l.kinds++
		return l.with(l.with(v, appEntities[0], l.kinds-1), entity, l.kinds-1)
	}
	return l.with(v, entity, rnd.IntN(v.kinds))
}

func (l *ledger) newEvents(rnd *rand.Rand) (events []*appEvent) {
	kind := rnd.IntN(l.kinds)
	for range 1 + rnd.IntN(3) {
		e := &appEvent{number: len(l.sent), kind: kind}
		l.sent, events = append(l.sent, e), append(events, e)
		for entity, keys := range l.byKey {
			keys[e.key(entity)] = append(keys[e.key(entity)], e)
		}
	}
	return events
}

func (l *ledger) acknowledge(events []*appEvent, waitAll bool, now time.Duration) {
	for _, e := range events {
		if e.stored = true; waitAll {
			e.visible = cmp.Or(e.visible, now)
		}
	}
}

func (l *ledger) keys(entity string) []string { return sorted(l.byKey[entity]) }

func (l *ledger) feature(name string) appFeature {
	return l.features[slices.IndexFunc(l.features, func(f appFeature) bool { return f.String() == name })]
}

// countListed returns how often a feature lists each event.
func countListed(list *appv1.Value) map[int]int {
	counts := map[int]int{}
	for _, v := range list.GetListValue().GetValues() {
		counts[int(v.GetIntValue())]++
	}
	return counts
}

// checkRead checks the features of a key, from a read that began at start.
func (l *ledger) checkRead(entity, key string, res *appv1.GetFeaturesResponse, start time.Duration) error {
	row := res.Rows[0]
	if len(row.Incomplete)+len(row.Approximate) > 0 {
		return fmt.Errorf("version %d is not exact: %v", res.Version, row)
	}
	for i, name := range res.Features {
		if name == rateFeature {
			if err := l.checkRate(entity, key, row.Values[i]); err != nil {
				return err
			}
			continue
		}
		f := l.feature(name)
		counts, due := countListed(row.Values[i]), start
		for _, v := range l.versions {
			// A node with an old copy of the app still serves a removed feature, which gets no more events.
			if v.follows >= res.Version && !slices.Contains(v.features, f) {
				due = min(due, v.applied)
			}
		}
		for _, e := range l.byKey[entity][key] {
			if !f.takes(e) {
				continue
			}
			if problem := l.checkCount(e, counts[e.number], due); problem != "" {
				return fmt.Errorf("event %d %s %s of version %d", e.number, problem, name, res.Version)
			}
			delete(counts, e.number)
		}
		if len(counts) > 0 {
			return fmt.Errorf("%s of version %d has foreign events: %v", name, res.Version, counts)
		}
	}
	return nil
}

func (l *ledger) checkCount(e *appEvent, count int, due time.Duration) (problem string) {
	switch {
	case count > 1:
		return fmt.Sprintf("counts %d times in", count)
	case count == 1 && e.absent:
		return "is missing from another feature, but counts in"
	case count == 0 && l.final && e.stored:
		return "is stored, but is missing from"
	case count == 0 && e.visible != 0 && e.visible < due:
		return fmt.Sprintf("was acknowledged with wait_all at %v, but is missing from", e.visible)
	}
	e.stored, e.absent = e.stored || count == 1, l.final && count == 0
	return ""
}

// countBackfillCases reports the rare cases that the journal shows.
func (w *world) countBackfillCases() {
	var since int64
	firstHashes := map[string]uint64{} // by part
	for _, r := range w.journal.records {
		routing, start, advance := &pb.Routing{}, &pb.StartPart{}, &pb.Advance{}
		switch {
		case r.Type != entry.Input:
		case r.Event == "granary.entity.v1.StartPart" && start.UnmarshalVT(r.Payload) == nil:
			firstHashes[string(r.Key)] = start.FirstHash
			started, _ := strconv.ParseInt(strings.Split(string(r.Key), "/")[1], 10, 64) // the app's grain made the key
			since = max(since, started)
		case r.Event == "granary.entity.v1.Advance" && advance.UnmarshalVT(r.Payload) == nil:
			first, known := firstHashes[string(r.Key)]
			if known && slices.ContainsFunc(advance.Ranges, func(r *pb.Range) bool { return r.Cursor.FirstHash != first }) {
				w.count("backfill across a split")
			}
		case r.Event == app.EventType && routing.UnmarshalVT(r.Value()) == nil && routing.Provisional &&
			routing.Applied < since:
			w.count("provisional event with a stale copy")
		}
	}
}
