package training

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const file = `
app: shop
events:
  order: {fields: {at: time, user: string, store: int, cents: int, gift: bool}, time: at}
  move: {fields: {at: time, user: string, city: string}, time: at}
entities:
  user:
    key: user
    features:
      orders: {count: order, over: 1m}
      spend: {sum: order.cents}
      cities: {last: move.city, n: 2}
  store:
    key: store
    ttl: 1d
    features:
      mean: {avg: order.cents, over: 1h, where: "!gift"}
derive:
  ratio: cents / store.mean
  large: ratio > 1.0
`

const second = 1e6

// query selects the named columns, or else all.
func query(t *testing.T, names ...string) Query {
	parsed, err := spec.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	a, err := plan.Of(&pb.App{Active: plan.Resolve(&pb.App{}, parsed, 1).Version})
	if err != nil {
		t.Fatal(err)
	}
	q := Query{App: a, Event: a.Active.Event("order")}
	for i, c := range q.Event.Columns {
		if names == nil || slices.Contains(names, c.Name) {
			q.Columns = append(q.Columns, i)
		}
	}
	return q
}

func all(events []Event) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for _, e := range events {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// lines returns the selected columns of each row. A ? follows an incomplete value.
func lines(t *testing.T, q Query, events []Event) (out []string) {
	t.Helper()
	for row, err := range q.Rows(t.Context(), all(events)) {
		if err != nil {
			t.Fatal(err)
		}
		var cells []string
		for _, i := range q.Columns {
			mark := map[aggregate.Precision]string{aggregate.Incomplete: "?"}[row.Precisions[i]]
			cells = append(cells, fmt.Sprint(row.Values[i])+mark)
		}
		out = append(out, strings.Join(cells, " "))
	}
	return out
}

func asHistory(events []Event) []Event {
	for i := range events {
		events[i].History, events[i].Live = true, false
	}
	return events
}

var history = asHistory([]Event{
	{Type: "order", JSON: `{"at":100,"user":"ada","store":1,"cents":30}`, Arrived: 5},
	{Type: "order", JSON: `{"at":100,"user":"ada","store":1,"cents":20,"gift":false}`, Arrived: 4},
	{Type: "move", JSON: `{"at":90,"user":"ada","city":"Oslo"}`, Arrived: 6},
	{Type: "order", JSON: `{"at":160,"user":"ada","cents":1}`, Arrived: 1},
	{Type: "order", JSON: `{"user":"ada","store":1,"cents":10}`, Arrived: 170 * second},
	{Type: "move", JSON: `{"at":95,"user":"abe","city":"Rome"}`, Arrived: 7},
	{Type: "retired", JSON: `{"at":1,"user":"ada"}`},
})

func TestRows(t *testing.T) {
	for name, c := range map[string]struct {
		columns string
		change  func(*Query)
		want    string
	}{
		"before the event": {"cents user.orders user.spend user.cities store.mean", func(*Query) {},
			"20 0 0 [Oslo] <nil>; 30 1 20 [Oslo] 20; 1 0 50 [Oslo] <nil>; 10 1 51 [Oslo] 20"},
		"inputs of a derived value": {"large", func(*Query) {}, "<nil>; true; <nil>; false"},
		"a range keeps its history": {"user.spend", func(q *Query) { q.From, q.To = 160*second, 170*second }, "50"},
		"expired history": {"user.orders user.spend large", func(q *Query) {
			q.ExpiredBefore = func(*pb.SeriesSpec) int64 { return 100 * second }
		}, "0? 0? <nil>?; 1? 20? true?; 0 50? <nil>; 1 51? false?"},
		"deleted key": {"user.spend store.mean", func(q *Query) {
			q.Deleted = func(key string) int64 { return map[string]int64{"shop/user/ada": 4}[key] }
		}, "<nil> <nil>; 0 20; <nil> <nil>; 30 20"},
	} {
		q := query(t, strings.Fields(c.columns)...)
		c.change(&q)
		if got := strings.Join(lines(t, q, history), "; "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestTTLEndsALife(t *testing.T) {
	const hour = 3600 * second
	order := func(at, arrived int64, cents int, gift bool) Event {
		return Event{Type: "order", Arrived: arrived * hour,
			JSON: fmt.Sprintf(`{"at":%d,"store":1,"cents":%d,"gift":%t}`, at, cents, gift)}
	}
	events := []Event{
		order(1, 1, 10, false), order(9, 20, 0, false), order(3, 40, 20, false), // the second keeps the store alive
		order(4, 60, 0, true), order(5, 70, 0, true), // a gift gives the store no sample, so it expires in between
		order(2, 80, 7, false), order(6, 81, 0, true),
	}
	q := query(t, "store.mean")
	for _, q.To = range []int64{0, 7 * second} {
		if got, want := strings.Join(lines(t, q, events)[:6], " "), "<nil> <nil> 10 15 <nil> 7"; got != want {
			t.Errorf("to %d: got %s, want %s", q.To, got, want)
		}
	}
}

func TestOrderOfReadingDoesNotMatter(t *testing.T) {
	random, events := rand.New(rand.NewPCG(1, 2)), make([]Event, 1500)
	for i := range events {
		events[i] = Event{Type: "order", Arrived: random.Int64N(3), Owner: fmt.Sprint(i % 5), Seq: uint64(i / 5),
			JSON: fmt.Sprintf(`{"at":%d,"user":"u","store":%d,"cents":%d,"gift":false}`, random.IntN(300), i%3, i)}
		events[i].History = i%2 == 0
	}
	want := lines(t, query(t), events)
	random.Shuffle(len(events), reflect.Swapper(events))
	if got := lines(t, query(t), events); len(got) != len(events) || !slices.Equal(got, want) {
		t.Error("shuffled events give other rows")
	}
}

func TestTemporarySpace(t *testing.T) {
	var events []Event // more than a sorter keeps in memory
	for i := range 300 {
		events = append(events, Event{Type: "order", Seq: uint64(i), History: true,
			JSON: fmt.Sprintf(`{"at":%d,"user":"u","cents":1,"note":"%s"}`, 300-i, strings.Repeat("x", 60<<10))})
	}
	full := errors.New("full")
	for limit, want := range map[int64]error{1 << 30: nil, 1 << 20: full} {
		q, used, rows := query(t, "user.spend"), int64(0), int64(0)
		q.WithJSON, q.Reserve = true, func(bytes int64) error {
			if used+bytes > limit {
				return full
			}
			used += bytes
			return nil
		}
		var failure error
		for row, err := range q.Rows(t.Context(), all(events)) {
			if failure = err; err != nil {
				break
			}
			if spend, _ := row.Values[q.Columns[0]].(int64); spend != rows || row.JSON != events[299-rows].JSON {
				t.Fatalf("row %d has the sum %d, or another event's JSON", rows, spend)
			}
			rows++
		}
		if !errors.Is(failure, want) || want == nil && rows != 300 || used != 0 {
			t.Errorf("limit %d: %d rows, %v, and %d bytes are still reserved", limit, rows, failure, used)
		}
	}
}

func TestCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var last error
	for _, last = range query(t).Rows(ctx, all(history)) {
		cancel()
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("got %v", last)
	}
}
