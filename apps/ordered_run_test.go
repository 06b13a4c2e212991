package apps_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// fedApp takes further features of the shop.
const fedApp = `
app: a
edition: 2
events:
  pay: {id: id, time: at, fields: {id: string, at: time, card: int, shop: int, device: int, cents: int}}
  reset: {fields: {card: int, shop: int, cents: int}}
  basket: {fields: {card: int, items: [{shop: int, units: int}]}}
  line: {each: basket.items}
labels:
  fraud: {of: pay}
entities:
  card:
    key: card
    features: {resets: {count: reset, over: 1m}, declines: {count: pay, outcome: decline}, frauds: {count: fraud}}
  device: {key: device, features: {previous: {last: pay.cents}}}
  shop: {key: shop, features: {n: {count: pay, over: 1m}, resets: {sum: reset.cents}, %s}}
decide:
  pay: {entity: card, rules: [{name: odd, when: (shop.n + card.resets + cents) %% 3 == 0, then: decline}]}
`

var fedFeatures = []string{"latest: {last: pay.cents, n: 2}", "opener: {first: pay.cents, over: 5s}",
	"risk: {rate: fraud}", "declines: {count: pay, outcome: decline}", "sold: {sum: line.units}",
	"quiet: {since_last: reset}", "net: {sum: pay.cents, unless: fraud}", "top: {max: pay.cents, over: 10s}",
	"change: {last: reset.cents}"}

const fedStart = 1_700_000_000

func newFedRig(t *testing.T, shards int, features ...string) importRig {
	source := fmt.Sprintf(fedApp, strings.Join(features, ", "))
	r := newRig(t, shards, source)
	r.apply(strings.Replace(source, "app: a", "app: b", 1))
	router := &importRouter{Router: r.Grains.Router}
	r.Grains.Router = router
	return importRig{r, router}
}

func fedEvent(n, second int, event, format string, args ...any) ordered.Event {
	return ordered.Event{Type: event, JSON: fmt.Sprintf(format, args...), FallbackID: fmt.Sprint("m", n),
		Time: int64(fedStart+second) * 1e6}
}

func fedPayment(n, second, card, shop, device int) ordered.Event {
	return fedEvent(n, second, "pay", `{"id":"%d","card":%d,"shop":%d,"device":%d,"cents":%d}`, n, card, shop, device,
		n*7919%100)
}

// randomFeed has ties, repeated and late events, and labels before and after their events.
func randomFeed(pick func(int) int, n int) (all []ordered.Event) {
	for i, second := 0, 0; i < n; i++ {
		second += pick(2) * pick(4)
		card, shop := pick(15), pick(2)*pick(3)
		e := fedPayment(i, second, card, shop, pick(30))
		switch pick(20) {
		case 0, 1, 2:
			e = fedEvent(i, second, "reset", `{"card":%d,"shop":%d,"cents":%d}`, card, shop, i)
		case 3:
			e = fedEvent(i, second, "basket", `{"card":%d,"items":[{"shop":%d,"units":2},{"shop":0,"units":1}]}`, card, shop)
		case 4, 5:
			e = fedEvent(i, second, "fraud_label", `{"id":"%d","value":%t}`, i+10-pick(40), pick(4) > 0)
		case 6:
			e.Time -= int64(pick(30)) * 1e6
		case 7:
			if i > 5 {
				earlier := all[i-1-pick(5)]
				e.Type, e.JSON = earlier.Type, earlier.JSON
			}
		}
		all = append(all, e)
	}
	return all
}

// feed returns the decision of each event, or nil.
func (r *rig) feed(name string, events ...ordered.Event) (all []*appv1.Decision) {
	r.t.Helper()
	results, err := r.Ingest.DeliverInOrder(r.t.Context(), name, events)
	r.must(err)
	a, err := r.Registry.Load(r.t.Context(), name)
	r.must(err)
	for i, result := range results {
		if result.Outcome != actors.Folded {
			r.t.Fatalf("%v: %+v", events[i], result)
		}
		stored, _, err := eventlog.DecodeReply(result.Reply)
		r.must(err)
		if j := stored.Judgment; j != nil {
			a.Event(events[i].Type).AddFeatures(j.Decision, j.Values)
		}
		all = append(all, stored.Judgment.GetDecision())
	}
	return all
}

func (r *rig) compareRun(events []ordered.Event) {
	r.t.Helper()
	for i, got := range r.feed("a", events...) {
		want := r.feed("b", events[i])[0]
		r.must(r.Barrier.AwaitLabels(r.t.Context(), "b"))
		if got.GetOutcome() != want.GetOutcome() || !proto.Equal(got.GetRow(), want.GetRow()) {
			r.t.Fatalf("%v:\n got %v %v\nwant %v %v", events[i], testapp.FeaturesOf(got), got.Row.Incomplete,
				testapp.FeaturesOf(want), want.Row.Incomplete)
		}
	}
}

var runSeeds = flag.Uint64("run-seeds", 6, "the number of random feeds in TestOrderedRunEqualsSingleEvents")

func TestOrderedRunEqualsSingleEvents(t *testing.T) {
	t.Parallel()
	for seed := range *runSeeds {
		runInBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			pick := rand.New(rand.NewPCG(seed, 3)).IntN
			r := newFedRig(t, 4, slices.DeleteFunc(slices.Clone(fedFeatures), func(string) bool { return pick(2) == 0 })...)
			for run := range slices.Chunk(randomFeed(pick, 150), 50) {
				for range pick(3) {
					t.Log("cutting off the run from", run[0].FallbackID)
					r.Grains.Router = failingAt(r.router, 2+pick(8), routing.ErrDiskFull)
					_, _ = r.Ingest.DeliverInOrder(t.Context(), "a", run[:45]) // it usually fails
					r.Grains.Router = r.router
				}
				r.compareRun(run)
			}
		})
	}
}

func TestOrderedRunRounds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		feature           string
		perSecond, rounds int
		untimed, labelled bool
	}{
		"a busy key":          {perSecond: 1, rounds: 1},
		"ties":                {perSecond: 100, rounds: 1},
		"ties with last":      {feature: "latest: {last: pay.cents}", perSecond: 100, rounds: 2},
		"no times":            {perSecond: 1, untimed: true, rounds: 1},
		"outcomes":            {feature: "declines: {count: pay, outcome: decline}", perSecond: 1, rounds: 1},
		"a rate":              {feature: "risk: {rate: fraud}", perSecond: 1, rounds: 1},
		"labels of the cards": {perSecond: 1, labelled: true, rounds: 2},
		"labels of the shop":  {feature: "risk: {rate: fraud}", perSecond: 1, labelled: true, rounds: 6},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newFedRig(t, 1, c.feature)
			var run []ordered.Event
			for i := range 300 {
				second := i / c.perSecond
				run = append(run, fedEvent(-1-i, second, "reset", `{"card":%d,"shop":0,"cents":1}`, i),
					fedPayment(i, second, i, 0, i))
				if c.labelled && i%100 == 99 {
					run = append(run, fedEvent(1000+i, second, "fraud_label", `{"id":"%d","value":true}`, i))
				}
			}
			for i := 0; c.untimed && i < len(run); i++ {
				run[i].Time = 0
			}
			for i, d := range slices.DeleteFunc(r.feed("a", run...), func(d *appv1.Decision) bool { return d == nil }) {
				if got := testapp.FeaturesOf(d); got["shop.resets"] != int64(i+1) || got["card.resets"] != int64(1) {
					t.Fatalf("payment %d saw %v", i, got)
				}
			}
			if r.router.commits != c.rounds {
				t.Errorf("got %d rounds of commits, want %d", r.router.commits, c.rounds)
			}
		})
	}
}

func busyRun(n int) (run []ordered.Event) {
	for i := range n {
		run = append(run, fedPayment(i, i, i, 0, i))
	}
	return run
}

// hookRouter calls before for each batch, which may refuse it.
type hookRouter struct {
	routing.Router
	before func() error
}

func (r hookRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	err := r.before()
	if err != nil {
		return err
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

// failingAt refuses the batch with a number, from 1.
func failingAt(router routing.Router, number int, err error) routing.Router {
	return hookRouter{router, func() error {
		number--
		if number == 0 {
			return err
		}
		return nil
	}}
}

func TestOrderedRunOutlastsAFailover(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newFedRig(t, 4)
		r.Grains.Router = failingAt(r.router, 3, routing.ErrStopping)
		r.compareRun(busyRun(30))
	})
}

func TestOrderedRunPrefetchesAgainSoonAfterAnEdit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newFedRig(t, 1)
		r.change(fmt.Sprintf(fedApp, "total: {sum: pay.cents}"))
		r.Grains.Router = hookRouter{r.router, func() error {
			time.Sleep(app.Fence)
			return nil
		}}
		r.router.commits = 0
		last := testapp.FeaturesOf(r.feed("a", busyRun(30)...)[29])
		if r.router.commits != 2 || last["shop.n"] != int64(29) {
			t.Errorf("after %d rounds of commits, the last payment saw %v", r.router.commits, last)
		}
	})
}

func TestOrderedRunOnHotAndAdvancedKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newFedRig(t, 2)
		for _, name := range []string{"a", "b"} {
			hot := &pb.ReportHot{Hash: app.KeyHash(name + "/shop/0")}
			_, err := r.Grains.CommitToAll(t.Context(), hot, app.RegistryKind+"/"+name)
			r.must(err)
			r.feed(name, fedPayment(-1, 1e6, 1, 1, 1), fedEvent(-2, 1e6, "reset", `{"card":1}`))
		}
		time.Sleep(app.Fence)
		for run := range slices.Chunk(randomFeed(rand.New(rand.NewPCG(1, 4)).IntN, 90), 30) {
			r.compareRun(run)
		}
	})
}

func TestOrderedRunGivesItsTimesToEveryReader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newFedRig(t, 2, "frauds: {count: fraud, over: 1m}")
		r.settles = true
		r.feed("a", fedPayment(1, 0, 1, 0, 1), fedEvent(2, 10, "fraud_label", `{"id":"1","value":true}`),
			fedPayment(3, 20, 3, 0, 1), fedPayment(4, 100, 4, 0, 1))
		again := fedPayment(1, 500, 1, 0, 1)
		again.Lagging, again.PredatesFeed = []string{"stuck"}, true
		r.feed("a", again)
		r.wantRows("SELECT id, shop_n, shop_frauds FROM a_pay_decisions ORDER BY id", "('1',0,0), ('3',1,1), ('4',0,0)")
		r.wantRows("SELECT count(*) FROM a_pay WHERE event_time < '2023-11-14T22:14:00Z'", "(2)")

		r.change(fmt.Sprintf(fedApp, "cards: {distinct: pay.card, over: 95s}, risk: {rate: fraud, over: 95s}"))
		r.wantRows("SELECT id, shop_cards FROM a_pay_features WHERE event_time < '2024-01-01' ORDER BY id",
			"('1',0), ('3',1), ('4',1)")
		r.wantRows("SELECT shop_risk FROM a_pay_features WHERE id = '3'", "(1.0)")
		time.Sleep(app.Fence)
		r.takeBack("pay", "4")
		if got := testapp.FeaturesOf(r.feed("a", fedPayment(5, 110, 5, 0, 1))[0]); got["shop.cards"] != int64(1) {
			t.Errorf("after a backfill and a retraction: %v", got)
		}
	})
}

func TestOrderedRunsAndCallsNameLaggingFeeds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, e := newFedRig(t, 1), fedPayment(1, 0, 1, 0, 1)
		e.Lagging = []string{"stuck"}
		r.feed("a", e)
		r.Ingest.Feeds = func(string) []ordered.Feed {
			return []ordered.Feed{{Name: "resets", Type: "reset", Lag: time.Hour}, {Name: "near", Type: "pay", Lag: time.Second},
				{Name: "labels", Type: "fraud_label", Stuck: true}, {Name: "unused", Type: "basket", Stuck: true}}
		}
		r.sendAs("pay", true, fedPayment(2, 0, 1, 0, 1).JSON)
		r.wantRows("SELECT id, _unavailable || '' FROM a_pay_decisions WHERE degraded ORDER BY id",
			`('1', '["feed:stuck"]'), ('2', '["feed:resets","feed:labels"]')`)
	})
}

func TestOrderedRunsAndCallsRefuseLines(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newFedRig(t, 1)
		_, called := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "line", Events: []string{"{}"}})
		_, fed := r.Ingest.DeliverInOrder(t.Context(), "a", []ordered.Event{{Type: "line", JSON: "{}"}})
		for _, err := range []error{called, fed, r.Ingest.CheckEvent(t.Context(), "a", "line")} {
			if !strings.Contains(fmt.Sprint(err), "line cannot be sent") {
				t.Errorf("got %v", err)
			}
		}
	})
}
