package apps_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/loadtest/appload/bruteforce"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const busyShop = `
app: a
edition: 2
events:
  pay: {id: id, time: at, fields: {id: string, at: time, a: int, b: int, shop: int, device: int, cents: int}}
labels:
  fraud: {of: pay}
entities:
  shop:
    key: shop
    ttl: 2h
    features:
      n: {count: pay.cents, over: 10m}
      total: {sum: pay.cents}
      prices: {distinct: pay.cents, over: 1h}
      median: {quantile: pay.cents, q: 0.5, over: 1h}
      latest: {last: pay.cents, n: 3}
      risk: {rate: fraud}
  account:
    roles: {payer: a, payee: b}
    features: {n: {count: pay}, received: {last: pay.cents, as: payee}, frauds: {count: fraud}}
  device: {key: device, features: {declines: {count: pay, outcome: decline}}}
decide:
  pay: {entity: payer, rules: [{name: large, when: cents > shop.median, then: decline}]}
`

type pastPayment struct{ id, second, payer, payee, shop, device, cents int }

func (p pastPayment) time() time.Time { return time.Unix(1_700_000_000+int64(p.second), 0) }

func (p pastPayment) String() string {
	return fmt.Sprintf(`{"id":"%d","at":%d,"a":%d,"b":%d,"shop":%d,"device":%d,"cents":%d}`,
		p.id, p.time().Unix(), p.payer, p.payee, p.shop, p.device, p.cents)
}

// atOneShop returns payments that share no other key.
func atOneShop(from, to int) (all []pastPayment) {
	for i := from; i < to; i++ {
		all = append(all, pastPayment{id: i, second: i, payer: i, payee: i, device: i, cents: i * 7919 % 1000})
	}
	return all
}

// importRouter counts the commits of events, and injects faults.
type importRouter struct {
	routing.Router
	commits int
	// down is a shard that takes no events.
	down uint64
	// beforeCall may be nil.
	beforeCall func(*actors.Call)
}

func (r *importRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) (err error) {
	if shard == r.down {
		return routing.ErrStopping
	}
	if b.Events[0].Kind.Name == app.EntityKind {
		r.commits++
	}
	for i := 0; i < len(b.Events); i += 2 { // as if they were forwarded
		e := &b.Events[i]
		e.Message, err = e.Type.Decode(e.WireMessage())
		if err != nil {
			return err
		}
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

func (r *importRouter) Read(shard uint64, read *actors.Read) error {
	if read.Call != nil && r.beforeCall != nil {
		r.beforeCall(read.Call)
	}
	return r.Router.Read(shard, read)
}

// importRig has the app a for batches, and its copy b for single events.
type importRig struct {
	*rig
	router *importRouter
}

func newImportRig(t *testing.T, shards int) importRig {
	r := newRig(t, shards, busyShop)
	r.apply(strings.Replace(busyShop, "app: a", "app: b", 1))
	router := &importRouter{Router: r.Grains.Router}
	r.Grains.Router = router
	return importRig{r, router}
}

func (r importRig) tryImport(name string, payments ...pastPayment) (*appv1.SendEventsResponse, error) {
	req := &appv1.SendEventsRequest{App: name, Event: "pay", History: true, WaitAll: true}
	for _, p := range payments {
		req.Events = append(req.Events, p.String())
	}
	return r.Send(r.t.Context(), req)
}

func (r importRig) decisions(name string, payments ...pastPayment) []*appv1.Decision {
	r.t.Helper()
	res, err := r.tryImport(name, payments...)
	r.must(err)
	return res.Decisions
}

// compare returns the decisions of a batch, which must equal those of single events.
func (r importRig) compare(payments []pastPayment) []*appv1.Decision {
	r.t.Helper()
	all := r.decisions("a", payments...)
	for i, got := range all {
		want := r.decisions("b", payments[i])[0]
		if got.Outcome != want.Outcome || !proto.Equal(got.Row, want.Row) {
			r.t.Fatalf("%v:\n got %v\nwant %v", payments[i], got, want)
		}
	}
	return all
}

func (r importRig) labelFraud(p pastPayment) {
	for _, name := range []string{"a", "b"} {
		_, err := r.Send(r.t.Context(), &appv1.SendEventsRequest{App: name, Event: "fraud_label", History: true,
			WaitAll: true, Events: []string{fmt.Sprintf(`{"id":"%d","at":%d,"value":true}`, p.id, p.time().Unix())}})
		r.must(err)
	}
}

func (r importRig) expireShops() {
	r.ahead.Add(int64(3 * time.Hour))
	for shard := range uint64(r.shards) {
		r.must(erase.Cleaner{Service: r.Erase, Time: r.retentionTime}.Sweep(r.t.Context(), shard+1))
	}
}

// beforePrecheck runs a function once, between a prefetch and its commit.
func (r importRig) beforePrecheck(f func()) {
	prefetched := false
	r.router.beforeCall = func(c *actors.Call) {
		prefetched = prefetched || strings.HasSuffix(c.Method, "/Prefetch")
		if prefetched && strings.HasSuffix(c.Method, "/Precheck") {
			r.router.beforeCall = nil
			f()
		}
	}
}

// randomPayments continues a history with equal times, duplicates and conflicts.
func randomPayments(pick func(int) int, last pastPayment, n int) (all []pastPayment) {
	for range n {
		next := pastPayment{last.id + 1, last.second + 5*pick(5), pick(25), pick(25), pick(2) * pick(6), pick(150), pick(99)}
		switch pick(10) {
		case 0:
			next = last
		case 1:
			next.id, next.payer = last.id, last.payer
		}
		all, last = append(all, next), next
	}
	return all
}

// checkShop compares the features of a payment's shop with brute force, and returns the samples with its own.
func (r importRig) checkShop(p pastPayment, d *appv1.Decision, earlier []bruteforce.Sample) []bruteforce.Sample {
	at, got := p.time().UnixMicro(), testapp.FeaturesOf(d)
	for _, f := range r.app().Active.Entities[0].Features[:5] {
		if err := bruteforce.Check(f, earlier, at, got["shop."+f.Name]); err != nil {
			r.t.Fatalf("%v: %s: %v", p, f.Name, err)
		}
	}
	return append(earlier, bruteforce.Sample{Earliest: at, Latest: at, Value: int64(p.cents)})
}

func TestHistoryInBatchesEqualsSingleEvents(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{0, 25} { // in 25, a label waits for a row whose owner has later ones
		runInBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			r, pick := newImportRig(t, 4), rand.New(rand.NewPCG(seed, 2)).IntN
			shops, stored, last := map[int][]bruteforce.Sample{}, map[int]bool{}, pastPayment{}
			for _, step := range []string{"plain", "interrupted", "expired", "labelled first", "plain"} {
				batch := append([]pastPayment{last}, randomPayments(pick, last, 50)...)
				last = batch[len(batch)-1]
				switch step {
				case "interrupted":
					r.router.down = 3
					if _, err := r.tryImport("a", batch[1:]...); err == nil {
						t.Fatal("the import was not interrupted")
					}
					r.router.down = 0
				case "expired":
					r.expireShops()
					clear(shops)
				case "labelled first":
					r.labelFraud(batch[10])
				}
				for i, d := range r.compare(batch) {
					if p := batch[i]; !stored[p.id] {
						stored[p.id] = true
						shops[p.shop] = r.checkShop(p, d, shops[p.shop])
					}
				}
				r.labelFraud(batch[pick(len(batch))])
			}
		})
	}
}

func TestPrefetchEstimatesLikeSingleEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newImportRig(t, 1)
		r.decisions("b", atOneShop(0, 1000)...)
		r.decisions("a", atOneShop(0, 1000)...)
		if last := r.compare(atOneShop(1000, 1050))[49]; len(last.Row.Approximate) == 0 {
			t.Errorf("the shop has no tiles: %v", last)
		}
	})
}

func TestCommitRoundsOfABusyKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		events, rounds int
		edit           func(*pastPayment)
		refused        bool
	}{
		"distinct times":  {events: 1100, rounds: 2},
		"three at a time": {events: 30, rounds: 3, edit: func(p *pastPayment) { p.second /= 3 }},
		"two days":        {events: 48, rounds: 2, edit: func(p *pastPayment) { p.second *= 3600 }},
		"outcomes":        {events: 20, rounds: 5, edit: func(p *pastPayment) { p.device %= 4 }},
		"no prefetch":     {events: 20, rounds: 20, refused: true},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r, payments := newImportRig(t, 1), atOneShop(0, c.events)
			for i := 0; c.edit != nil && i < len(payments); i++ {
				c.edit(&payments[i])
			}
			if c.refused {
				r.router.beforeCall = func(c *actors.Call) { c.Method = strings.Replace(c.Method, "Prefetch", "Unknown", 1) }
			}
			total := int64(0)
			for i, d := range r.decisions("a", payments...) {
				if got := testapp.FeaturesOf(d)["shop.total"]; got != total {
					t.Fatalf("payment %d saw the total %v, want %d", i, got, total)
				}
				total += int64(payments[i].cents)
			}
			if r.router.commits != c.rounds {
				t.Errorf("got %d rounds of commits, want %d", r.router.commits, c.rounds)
			}
		})
	}
}

func TestEarlierAttemptCommitsDuringAPrefetch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, payments := newImportRig(t, 2), atOneShop(0, 10)
		r.beforePrecheck(func() { r.decisions("a", payments[:4]...) })
		r.compare(payments)
	})
}

func TestPrefetchedFeaturesAreNotStoredWithTheEvent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, c, e := newImportRig(t, 1), &pb.Case{}, &pb.Event{}
		r.decisions("a", atOneShop(0, 10)...)
		r.must(r.Grains.Get(t.Context(), app.CaseGrain("a/pay/5"), c))
		record, err := entities.Record(t.Context(), r.Grains, c.Opened.Owner, max(c.Opened.Seq, c.Opened.CopyOf))
		r.must(err)
		r.must(e.UnmarshalVT(record.Payload))
		if e.Json == "" || e.Prefetched != nil || c.Opened.GetEvent().GetPrefetched() != nil {
			t.Errorf("the record has the event %v, and the case %v", e, c)
		}
	})
}

func TestFeaturesThatChangeAfterAPrefetchAreIncomplete(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newImportRig(t, 1)
		r.settles = true
		r.beforePrecheck(func() { r.apply(strings.Replace(busyShop, "total: {sum: pay.cents}", "", 1)) })
		d := r.decisions("a", atOneShop(0, 10)...)[9]
		for i, name := range d.Features {
			if slices.Contains(d.Row.Incomplete, uint32(i)) != strings.HasPrefix(name, "shop.") {
				t.Fatalf("only the shop's features should be incomplete: %v", d)
			}
		}
	})
}
