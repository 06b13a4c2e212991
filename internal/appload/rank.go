package appload

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// A request has requestItems candidates of its own if the ranking takes any, and asks for listLength items.
	requestItems, listLength = 20, 10
	// clickShare of the events that can label a list name one of the last recentLists.
	clickShare, recentLists = 0.25, 256
)

// ranker is what a run knows of the lists of one type of event. [Feed.mu] guards its state.
type ranker struct {
	shown *eventType
	// item is the key field of the shown event.
	item       *field
	takesItems bool

	recent []*appv1.Ranking
	// unanswered counts the requests that were sent and have no list.
	unanswered int
	// foreign says that a list had an item that is not the run's own.
	foreign bool
}

// click is the fields by which a type of event labels a list, or one of its items.
type click struct {
	*ranker
	list, item int // indexes; item may be -1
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
			if field.Name == source.Name || field.Name == source.Seeds {
				field.key = true
				f.setDistribution(field)
			}
		}
	}
	for _, label := range f.spec.Labels {
		if label.Event != request.Name && label.Event != shown.Name {
			continue
		}
		for _, s := range label.Sources {
			t := spec.Find(f.types, s.Event)
			t.clicks = append(t.clicks, click{request.ranker, spec.Index(t.Fields, s.Field), spec.Index(t.Fields, s.Item)})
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

// addClick prefers the first positions. It always draws the same numbers, so responses do not affect other values.
func (f *Feed) addClick(e *Event, c click) {
	clicks, list, position := f.chance(clickShare), f.random.Float64(), f.random.Float64()
	if !clicks || len(c.recent) == 0 || c.list == e.kind.id {
		return
	}
	ranking := c.recent[int(list*float64(len(c.recent)))]
	e.setKey(c.list, ranking.Id)
	if c.item >= 0 {
		e.setKey(c.item, ranking.Items[int(position*position*float64(len(ranking.Items)))].Key)
	}
}

// setKey leaves a field as it is if the text does not fit its type.
func (e *Event) setKey(field int, text string) {
	n, err := strconv.ParseInt(text, 10, 64)
	switch t := e.kind.Fields[field].Type; {
	case t == appv1.Type_TYPE_STRING:
		e.row[field] = text
	case t == appv1.Type_TYPE_INT && err == nil:
		e.row[field] = n
	}
}

// isForeign reports whether an item's key is not from [Feed.unique].
func (f *Feed) isForeign(item *appv1.RankedItem) bool {
	n, err := strconv.ParseInt(item.Key, 10, 64)
	if err == nil {
		return (n^math.MinInt64)>>31 != int64(f.o.Run)
	}
	return !strings.HasPrefix(item.Key, strings.TrimSuffix(fmt.Sprint(f.unique(appv1.Type_TYPE_STRING, 0)), "0"))
}

// noteRequest records that a list may be stored.
func (f *Feed) noteRequest(e *Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first := e.stamp(&e.sent, time.Now().UnixMicro())
	if first {
		e.kind.ranker.unanswered++
	}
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
	stored, own := &pb.Event{Json: e.json(), Ranked: &pb.Ranked{Ranking: ranking}}, &appv1.Ranking{Id: ranking.Id}
	for i, item := range ranking.Items {
		if f.isForeign(item) {
			r.foreign = true
			continue
		}
		own.Items = append(own.Items, item)
		row := r.shown.reader.Read(plan.Shown(stored, i).Json)
		shown := &Event{kind: r.shown, row: row, sent: e.sent, acknowledged: e.acknowledged}
		for _, target := range r.shown.targets {
			target.note(target.keyOf(shown), shown)
		}
	}
	if len(own.Items) > 0 {
		r.recent = append(r.recent[max(0, len(r.recent)+1-recentLists):], own)
	}
}
