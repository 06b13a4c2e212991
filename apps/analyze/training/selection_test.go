package training

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const ranged = `
edition: 2
app: shop
events:
  order: {fields: {id: string, at: time, store: int, user: int, cents: double}, id: id, time: at}
  visit: {fields: {at: time, store: int, user: int}, time: at}
  dispute: {fields: {order: string}}
labels: {bad: {of: order, by: dispute.order, otherwise: false, after: 2d}}
entities:
  store:
    key: store
    features:
      orders: {count: order, over: 6h}
      visits: {count: visit, over: 12h}
      bad: {count: bad, over: 2d}
      hour: {sum: order.cents, over: 1h}
      minutes: {sum: order.cents, over: 10m}
      users: {distinct: order.user}
  user: {key: user, ttl: 1d, features: {orders: {count: order, over: 1d}, visits: {count: visit}}}
derive: {good: store.orders - store.bad}
decide: {order: {otherwise: ship}}
`

const hourSeconds, daySeconds = 3600, 86400

// shortenTTL lets a user of ranged expire within a window, as a stored version may.
func shortenTTL(s *appv1.Spec) { spec.Find(s.Entities, "user").TtlMicros = 12 * hourSeconds * second }

func rangedQuery(t *testing.T, columns ...string) Query {
	q := labelledQuery(t, ranged, shortenTTL)
	q.Columns = nil
	for _, name := range columns {
		q.Columns = append(q.Columns, spec.Index(q.Event.Columns, name))
	}
	return q
}

// memorySource yields exactly the ranges, unless it is sloppy.
type memorySource struct {
	app              *plan.App
	events           []Event
	sloppy, repeated bool
	// lastWaited is the latest arrival of an event with a much earlier label.
	lastWaited int64
	// read counts the events that it has yielded, and afterRead may be nil.
	read      int
	afterRead func()
}

func (s *memorySource) HasUniqueIDs(context.Context, *appv1.Spec, string) (bool, error) {
	return !s.repeated, nil
}

func (s *memorySource) LabelMayHaveWaited(_ context.Context, _ uint32, since int64) (bool, error) {
	return s.lastWaited >= since, nil
}

func (s *memorySource) Read(_ context.Context, ranges ...Range) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for _, e := range s.events {
			declared := s.app.Event(e.Type)
			at := declared.Time(declared.Read(e.JSON), e.Arrived)
			has := func(r Range) bool {
				return r.Type == e.Type && at >= r.From && (r.To == 0 || at < r.To) && e.Arrived >= r.ArrivedFrom
			}
			if !s.sloppy && len(ranges) > 0 && !slices.ContainsFunc(ranges, has) {
				continue
			}
			s.read++
			if !yield(e, nil) {
				return
			}
		}
		if s.afterRead != nil {
			s.afterRead()
		}
	}
}

// add takes the arrival in seconds.
func (s *memorySource) add(event string, arrived int64, members string, args ...any) *Event {
	s.events = append(s.events, Event{Type: event, JSON: "{" + fmt.Sprintf(members, args...) + "}",
		Arrived: arrived * second, Seq: uint64(len(s.events))})
	return &s.events[len(s.events)-1]
}

// journal returns a decision that saw a number in every feature and derived value.
func journal(e *plan.Event, n int64) *pb.Judgment {
	row := e.Widen(nil)
	for i := len(e.Fields); i < len(row); i++ {
		row[i] = n
	}
	return &pb.Judgment{Decision: &appv1.Decision{Outcome: "ship", Stopped: n%7 == 0},
		Values: e.EncodeValues(row, make([]aggregate.Precision, len(row)))}
}

func describe(t *testing.T, q Query, rows iter.Seq2[*Row, error]) (out []string) {
	t.Helper()
	for row, err := range rows {
		if err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprintln(row.Time, row.ID, row.Seq, row.Arrived, row.History, row.Live, row.JSON, row.Changes)
		if q.WithLabels {
			text += fmt.Sprintln(row.Truth(q.Event, 0))
		}
		for _, i := range q.Columns {
			c := q.Event.Columns[i]
			text += fmt.Sprintln(c.Name, row.Values[i], row.Precisions[i], row.SeenLive(c))
		}
		out = append(out, text)
	}
	if q.Unordered {
		slices.Sort(out)
	}
	return out
}

func expectSameRows(t *testing.T, q Query, s *memorySource, maxWaiting int) {
	t.Helper()
	got, want := describe(t, q, q.rowsOf(t.Context(), s, maxWaiting)), describe(t, q, q.Rows(t.Context(), all(s.events)))
	if len(got) != len(want) || len(want) == 0 {
		t.Fatalf("got %d rows, want %d", len(got), len(want))
	}
	for i := range got {
		if got[i] != want[i] {
			t.Fatalf("from %d to %d: got\n%swant\n%s", q.From, q.To, got[i], want[i])
		}
	}
}

// randomHistory has the days 10 to 20, with decisions by some versions. A nil version does not decide.
func randomHistory(random *rand.Rand, a *plan.App, versions []*plan.Event) *memorySource {
	s := &memorySource{app: a, sloppy: random.IntN(5) == 0, repeated: random.IntN(4) == 0}
	pick := func(from ...int64) int64 { return from[random.IntN(len(from))] }
	timedLabels := random.IntN(2) == 0
	for n := range int64(120) {
		at, id := 10*daySeconds+n*2*hourSeconds+random.Int64N(hourSeconds), n
		if s.repeated {
			id %= 50
		}
		arrived := at + pick(0, 0, 0, -200, 200, 5*hourSeconds, 4*daySeconds)
		s.add("visit", at+pick(-100, daySeconds), `"at":%d,"store":%d,"user":%d`, at+100, pick(1, 2), pick(1, 2, 3))
		e := s.add("order", arrived, `"id":"o%d","at":%d,"store":%d,"user":%d,"cents":%d.1`,
			id, at, pick(1, 1, 1, 2), pick(1, 2, 3), n)
		e.History = random.IntN(4) == 0
		if version := versions[random.IntN(len(versions))]; version != nil {
			e.Judgment, e.Live = journal(version, n), !e.History
		}
		for random.IntN(3) == 0 {
			sent, dated := at+pick(-5*hourSeconds, 60, daySeconds), at+pick(-5*hourSeconds, 0, daySeconds)
			if random.IntN(5) == 0 {
				sent, dated = arrived+60, daySeconds
			}
			if random.IntN(40) == 0 {
				sent, dated, s.lastWaited = daySeconds, daySeconds, max(s.lastWaited, arrived*second)
			}
			if timedLabels {
				s.add("bad_label", sent, `"id":"o%d","at":%d,"value":%t`, id, dated, random.IntN(3) > 0)
			} else {
				s.add("dispute", sent, `"order":"o%d"`, id)
			}
		}
	}
	random.Shuffle(len(s.events), func(i, j int) { s.events[i], s.events[j] = s.events[j], s.events[i] })
	return s
}

func TestRowsOfEqualsRows(t *testing.T) {
	base := rangedQuery(t)
	earlier := labelledQuery(t, strings.NewReplacer("6h", "7h", "over: 2d", "over: 3d").Replace(ranged), shortenTTL).Event
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			q, random := base, rand.New(rand.NewPCG(seed, 1))
			often := func() bool { return random.IntN(4) > 0 }
			s := randomHistory(random, q.App, []*plan.Event{q.Event, earlier, nil}[:min(3, 1+random.IntN(4))])
			for i := range q.Event.Columns {
				if !often() {
					q.Columns = append(q.Columns, i)
				}
			}
			day := 10 + random.Int64N(10)
			if often() {
				q.From = day * daySeconds * second
			}
			if often() {
				q.To = (day + 2) * daySeconds * second
			}
			if !often() {
				q.ExpiredBefore = func(*pb.SeriesSpec) int64 { return 14 * daySeconds * second }
				q.Deleted = func(key string) int64 { return map[string]int64{"shop/store/2": 15 * daySeconds * second}[key] }
			}
			q.WithLabels, q.WithJSON, q.Unordered, q.ByArrival = often(), often(), random.IntN(2) == 0, !often()
			expectSameRows(t, q, s, random.IntN(60))
		})
	}
}

func TestRangeKeepsTheTilesOfABusyKey(t *testing.T) {
	for column, every := range map[string]int64{"store.orders": 15, "store.hour": 2} {
		q := rangedQuery(t, column)
		s := &memorySource{app: q.App}
		for n := range int64(5000) {
			s.add("order", n*every, `"at":%d,"store":1,"cents":%d.1`, n*every, n)
		}
		q.From, q.WithLabels = 4900*every*second, false
		expectSameRows(t, q, s, manyRows)
		if column == "store.orders" && s.read >= len(s.events)/2 {
			t.Errorf("%s: read %d events", column, s.read)
		}
	}
}

func TestRangeKeepsAVeryLateRowIncomplete(t *testing.T) {
	q := rangedQuery(t, "store.orders")
	s := &memorySource{app: q.App}
	for arrival, day := range []int64{1, 5, 9, 3} {
		s.add("order", 9*daySeconds+int64(arrival), `"at":%d,"store":1`, day*daySeconds).Live = true
	}
	q.From, q.To = 3*daySeconds*second, 4*daySeconds*second
	expectSameRows(t, q, s, manyRows)
}

// imported has an order and a visit in each hour before the day 100, and a label for every fourth order.
func imported(q Query, days int64, version *plan.Event) *memorySource {
	s := &memorySource{app: q.App}
	for n := (100 - days) * 24; n < 100*24; n++ {
		at, arrived := n*hourSeconds, 200*daySeconds+n
		s.add("visit", arrived, `"at":%d,"store":1`, at)
		e := s.add("order", arrived, `"id":"o%d","at":%d,"store":1`, n, at)
		e.History, e.Judgment = true, journal(version, n)
		if n%4 == 0 {
			s.add("bad_label", arrived, `"id":"o%d","at":%d`, n, at)
		}
	}
	return s
}

func TestLastDayReadsOnlyWhatItNeeds(t *testing.T) {
	q := rangedQuery(t, "good", "store.visits", "store.users", "user.orders")
	q.From = 99 * daySeconds * second
	const rows, labels = 24, 12
	for window, want := range map[string]int{"12h": rows + labels, "13h": 2*rows + labels + 24 + 12} {
		version := labelledQuery(t, strings.Replace(ranged, "over: 12h", "over: "+window, 1), shortenTTL).Event
		for _, days := range []int64{3, 30} {
			s := imported(q, days, version)
			expectSameRows(t, q, s, manyRows)
			if s.read != want {
				t.Errorf("%d days that were decided with %s: read %d events, want %d", days, window, s.read, want)
			}
		}
	}
}

func TestJournaledRowsAreStreamed(t *testing.T) {
	q := rangedQuery(t, "good", "user.orders")
	steps, streamed, reads := 0, 0, 0
	q.Unordered, q.Progress = true, func() { steps++ }
	s := imported(q, 30, q.Event)
	s.afterRead = func() { reads++ }
	for _, err := range q.RowsOf(t.Context(), s) {
		if err != nil {
			t.Fatal(err)
		}
		if reads == 1 {
			streamed++
		}
	}
	const matureAndUnlabelled = 28*18 - 3
	if streamed != matureAndUnlabelled || reads != 2 || steps <= s.read {
		t.Errorf("streamed %d rows, with %d reads and %d steps", streamed, reads, steps)
	}
}

func TestEventsMayChangeBetweenReads(t *testing.T) {
	q := rangedQuery(t, "store.orders")
	q.WithLabels = false
	s := &memorySource{app: q.App, events: []Event{orderAt(1), orderAt(3), orderAt(4)}}
	s.afterRead = func() { s.events = []Event{orderAt(1), orderAt(2), orderAt(4)} }
	var got []any
	for row, err := range q.RowsOf(t.Context(), s) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, row.ID, row.Values[q.Columns[0]])
	}
	if fmt.Sprint(got) != "[o1 0 o4 2]" {
		t.Errorf("got %v", got)
	}
}

// repeatingSource learns of a repeated id after the first question.
type repeatingSource struct{ *memorySource }

func (s repeatingSource) HasUniqueIDs(context.Context, *appv1.Spec, string) (bool, error) {
	unique := !s.repeated
	s.repeated = true
	return unique, nil
}

func TestRangeNoticesARepeatThatArrivesMeanwhile(t *testing.T) {
	q := rangedQuery(t)
	q.From = 9 * daySeconds * second
	s := &memorySource{app: q.App}
	s.add("order", daySeconds, `"id":"o"`)
	s.add("order", 9*daySeconds, `"id":"o"`)
	s.add("dispute", 10*daySeconds, `"order":"o"`)
	got := describe(t, q, q.RowsOf(t.Context(), repeatingSource{s}))
	want := describe(t, q, q.Rows(t.Context(), all(s.events)))
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRangeHasALabelThatItsEventOvertook(t *testing.T) {
	q := rangedQuery(t)
	q.From = 9 * daySeconds * second
	s := &memorySource{app: q.App}
	s.add("bad_label", 9*daySeconds-1, `"id":"o","at":60`)
	s.add("order", 9*daySeconds, `"id":"o"`)
	expectSameRows(t, q, s, manyRows)
}

func TestMarksRenewVisitors(t *testing.T) {
	const source = `
app: shop
events: {order: {fields: {id: string, user: string, item: string}, id: id}}
labels: {bad: {of: order}}
entities:
  item: {key: item, features: {also: {together: order.item, by: user}}}
  user: {key: user, ttl: 10m, features: {bad: {count: bad}}}
`
	var s memorySource
	s.add("order", 1, `"id":"1","user":"ada","item":"a"`)
	s.add("order", 700, `"id":"2","user":"ada","item":"b"`)
	s.add("order", 800, `"id":"3","user":"eve","item":"b"`)
	expectColumn(t, source, 3, s.events, "<nil> <nil> <nil>")
	s.add("bad_label", 400, `"id":"1"`)
	expectColumn(t, source, 3, s.events, "<nil> <nil> [a]")
}
