package revenue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const source = `
app: shop
edition: 2
events:
  view: {fields: {item: string}}
  home: {fields: {visitor: string}}
  order: {fields: {id: string, at: time, visitor: string, cents: int, currency: string}, id: id, time: at}
  refund: {fields: {order: string, visitor: string, cents: int}}
entities:
  item: {key: item, features: {views: {count: view}}}
rank:
  home:
    each: item
    from: request
    split: visitor
    score: {a: source.score, b: item.views}
    revenue: {orders: order.cents, refunds: refund.cents, by: refund.order}
`

func hour(n int) int64 { return time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC).UnixMicro() }

// shop is a [training.Source].
type shop struct {
	Query
	t      *testing.T
	events []training.Event
	ranges []training.Range
}

func newShop(t *testing.T, file string) *shop {
	parsed, err := spec.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	app, err := plan.Draft(parsed)
	if err != nil {
		t.Fatal(err)
	}
	return &shop{t: t, Query: Query{Active: app.Active, Experiments: stats.Experiments(app.Active, &pb.Tally{})}}
}

type emptyStore struct{ ranking.Store }

func (emptyStore) Lists() (*plan.Lists, bool) { return nil, false }

func (emptyStore) Read(*plan.View, []string) func() []*ranking.Copy {
	return func() []*ranking.Copy { return nil }
}

func (s *shop) Read(_ context.Context, ranges ...training.Range) iter.Seq2[training.Event, error] {
	s.ranges = ranges
	return func(yield func(training.Event, error) bool) {
		for _, e := range s.events {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// list returns the stored list of a visitor. Without a variant, the split chooses one.
func (s *shop) list(visitor, variant string) training.Event {
	ranker, text := s.Active.Event("home").Ranker, fmt.Sprintf(`{"visitor":%q,"items":[]}`, visitor)
	request, fault := ranking.ReadRequest(ranker, text, 0)
	if fault != nil {
		s.t.Fatal(fault)
	}
	request.Variant = variant
	return training.Event{Type: "home", JSON: text, Ranked: request.Rank(emptyStore{})}
}

func (s *shop) store(at int, e training.Event) {
	e.Arrived = hour(at)
	s.events = append(s.events, e)
}

func (s *shop) send(at int, event, format string, args ...any) {
	s.store(at, training.Event{Type: event, JSON: fmt.Sprintf(format, args...)})
}

func (s *shop) measure() *appv1.ExperimentRevenue {
	report, err := Measure(s.t.Context(), s.Query, s)
	if err != nil {
		s.t.Fatal(err)
	}
	return report.Experiments[0]
}

// want checks the variants that have money and the omissions, for several orders of the events.
func (s *shop) want(want string) {
	s.t.Helper()
	random := rand.New(rand.NewPCG(1, 1))
	for range 5 {
		random.Shuffle(len(s.events), func(i, j int) { s.events[i], s.events[j] = s.events[j], s.events[i] })
		var parts []string
		e := s.measure()
		for _, c := range e.Currencies {
			for _, v := range c.Variants {
				if v.Orders+v.Refunds > 0 {
					parts = append(parts, fmt.Sprintf("%s (%v-%v)/%d=%v%s", v.Name, v.Ordered, v.Refunded, v.Units,
						v.Net.PerUnit.Value, c.Currency))
				}
			}
		}
		for _, o := range e.Omitted {
			parts = append(parts, fmt.Sprint(o.Reason, " ", o.Count))
		}
		if got := strings.Join(parts, ", "); got != want {
			s.t.Fatalf("got  %s\nwant %s", got, want)
		}
	}
}

// visitedShop has the visitors ada and al in variant a, and from hour 10 bob in b.
func visitedShop(t *testing.T) *shop {
	s := newShop(t, source)
	s.store(1, s.list("al", "a"))
	for _, at := range []int{2, 2, 30} {
		s.store(at, s.list("ada", "a"))
	}
	s.store(10, s.list("bob", "b"))
	return s
}

func TestOrdersCountFromTheFirstList(t *testing.T) {
	s := visitedShop(t)
	s.send(26, "order", `{"visitor":"ada","cents":4000}`)
	s.send(900, "order", `{"visitor":"bob","cents":1000}`)
	s.send(9, "order", `{"visitor":"bob","cents":1}`)
	s.send(40, "order", `{"visitor":"bob","cents":1,"at":"2025-06-01T00:00:00Z"}`)
	s.send(40, "order", `{"visitor":"eve","cents":1}`)
	s.send(40, "order", `{"cents":1}`)
	s.send(40, "order", `{"visitor":"bob"}`)
	s.send(40, "order", `{"visitor":"bob","cents":9000000000000}`)
	s.want("a (40-0)/2=20, b (10-0)/1=10, no_key 1, no_list 2, invalid 2")
}

func TestRefundsFollowTheirOrder(t *testing.T) {
	s := visitedShop(t)
	s.send(9, "order", `{"id":"before","visitor":"bob","cents":700}`)
	s.send(20, "order", `{"id":"after","visitor":"bob","cents":5000}`)
	s.send(19, "refund", `{"order":"after","cents":100}`)
	s.send(50, "refund", `{"order":"after","visitor":"ada","cents":-200}`)
	s.send(50, "refund", `{"visitor":"bob","cents":400}`)
	s.send(50, "order", `{"visitor":"bob","cents":-800}`)
	s.send(50, "refund", `{"order":"before","visitor":"bob","cents":700}`)
	s.send(50, "refund", `{"order":"unknown","visitor":"bob","cents":700}`)
	s.send(50, "order", `{"id":"old","visitor":"bob","cents":700,"at":"2025-06-01T00:00:00Z"}`)
	s.send(50, "refund", `{"order":"old","cents":700}`)
	s.want("b (50-15)/1=35, no_list 2, no_order 2")
}

func TestCurrenciesAreNeverAdded(t *testing.T) {
	s := visitedShop(t)
	for _, currency := range []string{"", "eur", "978", "JPY"} {
		s.send(20, "order", `{"id":%q,"visitor":"bob","cents":500,"currency":%[1]q}`, currency)
	}
	s.send(30, "refund", `{"order":"JPY","cents":100}`)
	s.want("b (5-0)/1=5, b (10-0)/1=10EUR, b (500-100)/1=400JPY")

	for i := range 100 {
		s.send(20, "order", `{"visitor":"al","cents":1,"currency":"text %d"}`, i)
	}
	if got := len(s.measure().Currencies); got != maxCurrencies+2 {
		t.Errorf("got %d currencies, want the limit, EUR and JPY", got)
	}
}

func TestEndedExperimentTakesOnlyRefunds(t *testing.T) {
	s := visitedShop(t)
	e := s.Experiments[0]
	e.Active = false
	s.History = []*pb.Applied{{Number: e.FirstVersion, Time: hour(1)}, {Number: e.LastVersion + 1, Time: hour(40)}}
	later := s.list("eve", "b")
	later.Ranked.Assignment.Experiment++
	s.store(45, later)
	s.send(39, "order", `{"id":"1","visitor":"bob","cents":900}`)
	s.send(41, "order", `{"id":"2","visitor":"bob","cents":900}`)
	s.send(99, "refund", `{"order":"1","cents":200}`)
	s.send(99, "refund", `{"order":"2","cents":200}`)
	s.want("b (9-2)/1=7")
	for _, r := range s.ranges {
		if r.Type == "" || r.Type == "view" || r.ArrivedFrom < hour(0) {
			t.Errorf("%+v reads more than the experiment needs", r)
		}
	}
}

func TestUnusableListsAreReported(t *testing.T) {
	s := visitedShop(t)
	rekeyed := s.list("eve", "a")
	rekeyed.JSON = `{"visitor":"bob"}`
	s.store(1, rekeyed)
	s.Experiments[0].Variants[0].Lists = 9
	s.send(20, "order", `{"visitor":"bob","cents":100}`)
	s.want("b (1-0)/1=1, missing_list 3, list_without_key 1")
}

func TestTemporarySpaceIsBounded(t *testing.T) {
	s, full := visitedShop(t), errors.New("full")
	s.Reserve = func(int64) error { return full }
	_, err := Measure(t.Context(), s.Query, s)
	if !errors.Is(err, full) {
		t.Errorf("got %v", err)
	}
}
