package appload

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const shop = `
app: shop
edition: 2
events:
  sale:
    fields: {id: string, at: time, card: {type: string, from: method.card.number}, shop: int,
             cents: {type: int, required: true}, weight: {type: double, from: items.0.weight}, gift: bool, due: time,
             country: {type: string, from: [method.card.country, country]}}
    id: id
    time: at
  visit: {fields: {card: string, page: string}}
entities:
  card:
    key: card
    features:
      sales: {count: sale}
      visits: {count: visit, over: 30d}
      page: {last: visit.page}
      age: {since_first: visit}
      large: {sum: sale.cents, over: 1d, where: cents > 50000 && country == "DE"}
      light: {avg: sale.weight, over: 1d, where: 'weight < -1.5 || country in ["FR", "IT"]'}
      due: {max: sale.due, where: due > timestamp("2030-01-01T00:00:00Z")}
      shops: {last: sale.shop, n: 3}
  shop:
    key: shop
    features:
      sales: {count: sale, over: [1h, 1d]}
      gifts: {sum: sale.gift, over: 1d}
      least: {min: sale.weight, over: 1d}
      spread: {stddev: sale.cents, over: 1d}
      ids: {distinct: sale.id, over: 1d}
      p90: {quantile: sale.cents, q: 0.9, over: 1d}
      countries: {top: sale.country, n: 3, over: 1d}
      idle: {since_last: sale, over: 1d}
  pair:
    key: [shop, gift]
    features:
      sales: {count: sale}
  gift:
    key: gift
    features:
      sales: {count: sale}
`

func newFeed(t *testing.T, o Options) *Feed {
	t.Helper()
	s, err := spec.Parse(shop)
	if err != nil {
		t.Fatal(err)
	}
	o.Keys, o.Verify = 20, 100
	f, err := NewFeed(s, o)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

type limited struct {
	*Feed
	left int
}

func (l *limited) Next() (*Event, error) {
	if l.left--; l.left < 0 {
		return nil, io.EOF
	}
	return l.Feed.Next()
}

// faulty passes each request and response of a stream to a function, which may change or fail it.
type faulty struct {
	grpc.ClientConnInterface
	fault func(message any) error
}

func (c faulty) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, options...)
	return faultyStream{stream, c.fault}, err
}

type faultyStream struct {
	grpc.ClientStream
	fault func(message any) error
}

func (s faultyStream) SendMsg(m any) error {
	if err := s.fault(m); err != nil {
		return err
	}
	return s.ClientStream.SendMsg(m)
}

func (s faultyStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	return s.fault(m)
}

const patient = 10 * time.Minute

func send(t *testing.T, f *Feed, conn grpc.ClientConnInterface, events int) *driver.Report {
	t.Helper()
	w := f.Driver()
	w.Next = (&limited{f, events}).Next
	r, err := driver.Run(t.Context(), w, driver.Options{Conns: []grpc.ClientConnInterface{conn}, Streams: 2, Window: 4,
		Reads: 0.01, Drain: patient, GiveUp: patient}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func verify(t *testing.T, f *Feed, conn grpc.ClientConnInterface, settle time.Duration) *Report {
	t.Helper()
	r, err := f.Verify(t.Context(), conn, settle, func(int, int) {})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestLedger(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(shop)

	t.Run("lost answers count once", func(t *testing.T) {
		f := newFeed(t, Options{Run: 1, Hot: map[string]float64{"shop": 0.8}, Absent: 0.05, Duplicates: 0.05, Late: 0.3})
		var answers atomic.Int64
		load := send(t, f, faulty{server.Conn, func(m any) error {
			if _, ok := m.(*appv1.StreamEventsResponse); ok && answers.Add(1)%25 == 0 {
				return status.Error(codes.Unavailable, "the connection broke")
			}
			return nil
		}}, 4500)
		if load.Acknowledged != 4500 || load.Reconnects == 0 || load.Duplicates == 0 || load.Reads.Answered == 0 {
			t.Errorf("got %+v with reads %+v", load, load.Reads)
		}
		r := verify(t, f, server.Conn, time.Minute)
		if r.Wrong > 0 || r.Keys < 60 || r.Approximate == 0 || len(r.Skipped) != 1 {
			t.Errorf("got %+v", r)
		}
	})

	t.Run("a refusal fails only its request", func(t *testing.T) {
		f := newFeed(t, Options{Run: 2})
		var target atomic.Pointer[appv1.SendEventsRequest]
		load := send(t, f, faulty{server.Conn, func(m any) error {
			if r, ok := m.(*appv1.StreamEventsRequest); ok && target.CompareAndSwap(nil, r.Batch) {
				r.Batch.Events[0] = "{"
			}
			return nil
		}}, 400)
		if refused := uint64(len(target.Load().Events)); load.Refused != refused || load.Acknowledged != 400-refused {
			t.Errorf("got %+v, want %d refused", load, refused)
		}
		if r := verify(t, f, server.Conn, time.Minute); r.Wrong > 0 || r.Values == 0 {
			t.Errorf("got %+v", r)
		}
	})

	// These runs have the same seed as the earlier ones, and so would have their keys.
	for i, fault := range []struct {
		name   string
		change func([]string) []string
	}{
		{"a lost event", func(events []string) []string { return events[1:] }},
		{"a doubled event", func(events []string) []string { return append(events, events[0]) }},
	} {
		t.Run(fault.name, func(t *testing.T) {
			f := newFeed(t, Options{Run: uint32(3 + i)})
			var done atomic.Bool
			send(t, f, faulty{server.Conn, func(m any) error {
				if r, ok := m.(*appv1.StreamEventsRequest); ok {
					if r.Batch.WaitAll = true; r.Batch.Event == "visit" && !done.Swap(true) {
						r.Batch.Events = fault.change(r.Batch.Events)
					}
				}
				return nil
			}}, 400)
			r := verify(t, f, server.Conn, 0)
			if r.Wrong == 0 || r.Wrong > 3 || !strings.Contains(r.Findings[0], ": visits: got ") {
				t.Errorf("got %+v", r)
			}
		})
	}
}

func TestConditionsPassAndFail(t *testing.T) {
	f := newFeed(t, Options{})
	for _, feature := range f.spec.Entities[0].Features {
		if feature.Where == "" {
			continue
		}
		where, _ := rule.NewExpression(feature.Where, spec.FieldVariables(f.spec.Events[0]))
		outcomes := map[any]int{}
		for range 2000 {
			if e, _ := f.Next(); e.kind.Name == feature.Event {
				outcomes[where.Evaluate(e.row)]++
			}
		}
		if outcomes[true] < 10 || outcomes[false] < 10 {
			t.Errorf("%s: %v", feature.Where, outcomes)
		}
	}
}

func TestSeedRepeatsEvents(t *testing.T) {
	draw := func(seed uint64) (events []string) {
		for f := newFeed(t, Options{Seed: seed, Skew: 1.1, Absent: 0.1}); len(events) < 100; {
			e, _ := f.Next()
			if e.kind.time >= 0 {
				e.row[e.kind.time] = nil
			}
			events = append(events, e.json())
		}
		return events
	}
	if first := draw(1); !slices.Equal(first, draw(1)) || slices.Equal(first, draw(2)) {
		t.Error("the events do not follow from the seed")
	}
}

// A key that has left the ledger must not return, because its earlier events are gone.
func TestLedgerIsBounded(t *testing.T) {
	n := newEntity(nil, 10, 8*eventOverhead)
	for _, key := range strings.Split("a b c a b c a b a c d", " ") {
		n.note(key, &Event{})
	}
	if !slices.Equal(n.keys, []string{"a", "b"}) || len(n.events["a"]) != 4 || len(n.events["b"]) != 3 {
		t.Errorf("got %v", n.events)
	}
	for range 10 {
		n.note("a", &Event{})
	}
	if len(n.events) != 0 || !slices.Equal(n.dropped, []string{"a"}) {
		t.Errorf("got %v, and dropped %v", n.events, n.dropped)
	}
}

func TestLedgerOfRolesAndComputedFields(t *testing.T) {
	t.Parallel()
	const bank = `app: bank
edition: 2
events:
  transfer:
    id: id
    time: at
    fields: {id: string, at: time, sender: string, receiver: string, ip: string, tags: [string],
      items: [{cents: {type: int, from: price.cents}}], net: {type: string, value: "subnet(ip, 24)"},
      total: {type: int, value: "items.map(i, i.cents).sum()"}}
entities:
  account:
    roles: {payer: sender, payee: receiver}
    features:
      received: {sum: transfer.total, over: 1d, as: payee}
      tagged: {count: transfer, where: size(tags) > 1}
      home: {first: transfer.net, as: payer}`
	server, c := testapp.Serve(t)
	c.Apply(bank)
	parsed, _ := spec.Parse(bank)
	f, err := NewFeed(parsed, Options{Keys: 10, Verify: 100, Absent: 0.05, Duplicates: 0.05, Late: 0.3})
	if err != nil {
		t.Fatal(err)
	}
	load := send(t, f, server.Conn, 500)
	r := verify(t, f, server.Conn, time.Minute)
	if load.Acknowledged != 500 || r.Wrong > 0 || r.Values != 30 {
		t.Errorf("got %+v after %+v", r, load)
	}
}

func TestLimitsRefuseNoEvent(t *testing.T) {
	t.Parallel()
	const limits = `app: limits
events:
  payment: {fields: {id: string, card: string, cents: int, fee: double, items: [{units: int}]}, id: id}
  line: {each: payment.items}
entities:
  card:
    key: card
    features:
      spent: {sum: payment.cents, over: 1d, where: cents > 0}
      fees: {sum: payment.fee, over: 1d, where: fee != 0}
      units: {sum: line.units, over: 1d}
  repeat: {key: [card, cents], features: {n: {count: payment, over: 1h}}}
  price: {key: cents, features: {n: {count: payment, over: 1h}}}
decide:
  payment:
    entity: card
    rules: [{name: limit, when: card.spent + cents > 100 || card.fees > 9 || card.units > 99, then: decline}]`
	server, c := testapp.Serve(t)
	f, err := NewFeed(apply(t, c, map[string]string{"app.yaml": limits}), Options{Keys: 10, Verify: 100, Absent: 0.3})
	if err != nil {
		t.Fatal(err)
	}
	load := send(t, f, server.Conn, 300)
	r := verify(t, f, server.Conn, time.Minute)
	if load.Acknowledged != 300 || r.Wrong > 0 || !strings.Contains(fmt.Sprint(r.Skipped), "price: a key of") {
		t.Errorf("got %+v after %+v", r, load)
	}
}
