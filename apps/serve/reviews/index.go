package reviews

import (
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

const (
	// Each change of a case updates every view, so their number and idle time are limited.
	maxViews = 64
	viewIdle = int64(10 * time.Minute / time.Microsecond)
	// viewStep entries are added to a new view between turns.
	viewStep = 2048
)

// index is a leader's summary of the cases of one source. It is an actors.Projection: it follows from the cases'
// states alone, so it is never stored or repaired.
type index struct {
	// app is nil for the accounts.
	app *plan.App
	// openOnly saves the memory of the resolved cases.
	openOnly bool

	// entries is nil at the slots in free.
	entries []*entry
	free    []int
	slots   map[string]int
	// views starts with the least recently read.
	views []*view
	// visits counts the entries that views have examined.
	visits int
}

// entry is what filters, orders and totals need of a case.
type entry struct {
	name  string
	class unique.Handle[class]
	// keys has a keyHash for each filter by entity and key that matches.
	keys []uint64
	sortValues
}

// class is what many cases have in common.
type class struct {
	state         reviewv1.State
	outcome, rule string
	unit          unit
}

func newIndex(app *plan.App, openOnly bool) *index {
	return &index{app: app, openOnly: openOnly, slots: map[string]int{}}
}

func keyHash(entity, key string) uint64 {
	return 31*xxhash.Sum64String(entity) + xxhash.Sum64String(key)
}

// entryOf returns nil for a case that the index leaves out.
func (x *index) entryOf(name string, r *pb.Review) *entry {
	if r.GetOpened() == nil || x.openOnly && !review.IsOpen(r) {
		return nil
	}
	c := summarize(name, r)
	if o := r.Opened.Event; o != nil {
		addEntities(c, x.app, o)
		addColumns(c, x.app, o)
	}
	keys := append(make([]uint64, 0, 1+3*len(c.Entities)), keyHash("", c.Id))
	for _, e := range c.Entities {
		keys = append(keys, keyHash(e.Name, e.Key), keyHash("", e.Key), keyHash(e.Name, ""))
	}
	return &entry{name: strings.Clone(name), keys: keys, sortValues: sortValuesOf(c),
		class: unique.Make(class{c.State, c.Outcome, c.Rule, unit{c.AmountField, c.Currency}})}
}

// Set replaces the entry of a case. A nil state removes it.
func (x *index) Set(_ int64, name string, state proto.Message) {
	if slot, ok := x.slots[name]; ok {
		x.updateViews(slot, -1)
		x.entries[slot] = nil
		x.free = append(x.free, slot)
		delete(x.slots, name)
	}
	r, _ := state.(*pb.Review)
	e := x.entryOf(name, r)
	if e == nil {
		return
	}
	slot := x.takeSlot()
	x.entries[slot] = e
	x.slots[e.name] = slot
	x.updateViews(slot, 1)
}

func (x *index) takeSlot() int {
	if len(x.free) == 0 {
		x.entries = append(x.entries, nil)
		return len(x.entries) - 1
	}
	slot := x.free[len(x.free)-1]
	x.free = x.free[:len(x.free)-1]
	return slot
}

func (x *index) updateViews(slot, sign int) {
	for _, v := range x.views {
		if slot >= v.pending {
			x.visits++
			v.update(x.entries[slot], sign)
		}
	}
}

// Due drops the idle views. No entry changes with time.
func (x *index) Due(now int64, _ int) []string {
	x.views = slices.DeleteFunc(x.views, func(v *view) bool { return now-v.read > viewIdle })
	return nil
}

// viewOf returns the view of a request, after one more step of building it.
func (x *index) viewOf(now int64, req *reviewv1.ListCasesRequest) *view {
	v := x.takeView(queryOf(req))
	v.read = now
	x.views = append(x.views, v)
	for range min(v.pending, viewStep) {
		v.pending--
		x.visits++
		v.update(x.entries[v.pending], 1)
	}
	return v
}

// takeView removes a view from the list, or makes room for a new one.
func (x *index) takeView(q query) *view {
	for i, v := range x.views {
		if v.query == q {
			x.views = slices.Delete(x.views, i, i+1)
			return v
		}
	}
	if len(x.views) == maxViews {
		x.views = slices.Delete(x.views, 0, 1)
	}
	return newView(q, len(x.entries))
}
