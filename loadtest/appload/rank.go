package appload

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// A request has requestItems candidates of its own if the ranking takes any, and asks for listLength items.
	requestItems, listLength = 20, 10
	// categories is their default number. With that of other fields, most would have no item.
	categories = 10
)

// ranker is what a run knows of the lists of one type of event. [Feed.mu] guards its state.
type ranker struct {
	shown *eventType
	// item is the key field of the shown event.
	item       *field
	takesItems bool

	// unanswered counts the requests that were sent and have no list.
	unanswered int
	// foreign says that a list had an item that is not the run's own.
	foreign bool
}

func (f *Feed) addRanker(r *appv1.RankSpec, readers *plan.App) {
	request, shown := spec.Find(f.types, r.Name), f.newType(spec.Find(f.spec.Events, spec.ShownEvent(r.Name)))
	shown.reader = readers.Event(shown.Name)
	request.ranker = &ranker{shown: shown, item: shown.fields[len(request.fields)]}
	for _, source := range r.Sources {
		if source.Name == spec.RequestSource {
			request.ranker.takesItems = request.fieldAt("items") < 0
		}
		for _, field := range request.fields {
			if field.Name == source.Name || field.Name == source.Seeds && !source.Current {
				field.key = true
				f.setDistribution(field)
			}
		}
		if source.Match != "" {
			f.markCategories(request, source)
		}
	}
}

// markCategories gives the requests and the catalogue the same few categories.
func (f *Feed) markCategories(request *eventType, source *appv1.RankSource) {
	fields := []*field{spec.Find(request.fields, source.Seeds)}
	_, name, _ := strings.Cut(source.Match, ".")
	for _, target := range request.ranker.shown.targets {
		feature := spec.Find(target.Features, name)
		if catalogue := spec.Find(f.types, feature.GetEvent()); catalogue != nil {
			fields = append(fields, spec.Find(catalogue.fields, feature.Field.GetName()))
		}
	}
	for _, field := range fields {
		if field != nil {
			field.isCategory = true
			f.setDistribution(field)
		}
	}
}

// fieldAt returns the index of the field that reads a top-level member, or -1.
func (t *eventType) fieldAt(name string) int {
	i := slices.IndexFunc(t.members, func(m *member) bool { return m.name == name })
	if i < 0 {
		return -1
	}
	return t.members[i].field
}

// completeRequest gives a ranked event its candidates and a valid limit.
func (f *Feed) completeRequest(e *Event) {
	if i := e.kind.fieldAt("limit"); i >= 0 {
		e.setKey(i, strconv.Itoa(listLength))
	}
	for e.kind.ranker.takesItems && len(e.items) < requestItems {
		e.items = append(e.items, f.value(e.kind.ranker.item))
	}
}

func (e *Event) rankJSON() string {
	object := e.json()
	if e.items == nil {
		return object
	}
	items, _ := json.Marshal(e.items) // strings and integers cannot fail
	return `{"items":` + string(items) + "," + object[1:]
}

// setKey leaves a field as it is if the text does not fit its type.
func (e *Event) setKey(field int, text string) (fits bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	switch t := e.kind.Fields[field].Type; {
	case t == appv1.Type_TYPE_STRING:
		e.row[field] = text
	case t == appv1.Type_TYPE_INT && err == nil:
		e.row[field] = n
	default:
		return false
	}
	return true
}

// isForeign reports whether an item's key is not from [Feed.unique].
func (f *Feed) isForeign(item *appv1.RankedItem) bool {
	n, err := strconv.ParseInt(item.Key, 10, 64)
	if err == nil {
		return (n^math.MinInt64)>>31 != int64(f.o.Run)
	}
	return !strings.HasPrefix(item.Key, strings.TrimSuffix(fmt.Sprint(f.unique(appv1.Type_TYPE_STRING, 0)), "0"))
}

// requestID identifies an event without an id.
func (f *Feed) requestID(e *Event) string { return fmt.Sprint("load-", f.o.Run, "-", e.seq) }

// rankRequest also records that a list may be stored.
func (f *Feed) rankRequest(e *Event) *appv1.RankRequest {
	request := &appv1.RankRequest{App: f.spec.App, Event: e.kind.Name, Json: e.rankJSON(), RequestId: f.requestID(e)}
	f.mu.Lock()
	defer f.mu.Unlock()
	first := e.stamp(&e.sent, time.Now().UnixMicro())
	if first {
		e.kind.ranker.unanswered++
	}
	return request
}

// noteList adds the items of an event's first response to the ledger.
func (f *Feed) noteList(e *Event, ranking *appv1.Ranking) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first, r := e.stamp(&e.acknowledged, time.Now().UnixMicro()), e.kind.ranker
	if !first {
		return
	}
	r.unanswered--
	f.traffic.addList(ranking)
	if f.replay != nil {
		return
	}
	e.kind.names.add(name{id: ranking.Id})
	stored := &pb.Event{Json: e.json(), Ranked: &pb.Ranked{Ranking: ranking}}
	for i, item := range ranking.Items {
		if f.isForeign(item) {
			r.foreign = true
			continue
		}
		r.shown.names.add(name{ranking.Id, item.Key})
		row := r.shown.reader.Read(plan.Shown(stored, i).Json)
		shown := &Event{kind: r.shown, row: row, sent: e.sent, acknowledged: e.acknowledged}
		for _, target := range r.shown.targets {
			target.note(target.keyOf(shown), shown)
		}
	}
}
