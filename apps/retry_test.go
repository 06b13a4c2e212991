package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const redelivered = `
app: a
edition: 2
events:
  sale: {fields: {id: string, at: time, card: string, login: string, shop: string}, id: id, time: at}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {n: {count: sale}}}
decide: {sale: {rules: [{name: again, when: shop.n > 0, then: decline}]}}
`

func redeliveredWith(replacements ...string) string {
	return strings.NewReplacer(replacements...).Replace(redelivered)
}

// wantRetry sends an event live, from a file, as history and through a subscription.
func (r *rig) wantRetry(event string, first *appv1.Decision) {
	r.t.Helper()
	for _, req := range []*appv1.SendEventsRequest{{}, {FromFile: true, ImportId: "i"}, {History: true, WaitAll: true}} {
		req.App, req.Event, req.Events = "a", "sale", []string{event, event}
		res, err := r.Send(r.t.Context(), req)
		r.must(err)
		if len(res.Duplicates) != 2 || !proto.Equal(res.Decisions[0], first) {
			r.t.Fatalf("%v: got %v, want duplicates with %v", req, res, first)
		}
	}
	results, err := r.Ingest.DeliverInOrder(r.t.Context(), "a",
		[]ordered.Event{{Type: "sale", JSON: event, FallbackID: "m"}})
	if err != nil || !results[0].Duplicate {
		r.t.Fatalf("a delivered retry got %v, %v", results, err)
	}
}

func (r *rig) wantIDConflict(event string) {
	r.t.Helper()
	if res := r.sendAs("sale", true, event); len(res.Conflicts) != 1 {
		r.t.Errorf("%s: got %v, want a conflict", event, res)
	}
}

func TestRetriesForAMonth(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, redelivered)
		first := r.decide(`{"id":"1","at":1700000000,"card":"c","shop":"s"}`)
		for _, wait := range []time.Duration{2 * day, 29 * day} {
			r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
			r.node.Kill()
			r.ahead.Add(int64(wait))
			r.start()
			r.wantRetry(`{"shop":"s","card":"c","at":1700000000,"id":1}`, first)
			r.wantRetry(`{"id":"1","at":"2023-11-14T22:13:20Z","card":"c","shop":"s"}`, first)
			r.wantIDConflict(`{"id":"1","at":1700000001,"card":"c","shop":"s"}`)
			r.want("n", 1, "s")
		}
	})
}

func TestRetriesAfterAMonth(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, redelivered)
		saleAt := func(id string, at time.Time) string {
			return fmt.Sprintf(`{"id":%q,"at":%d,"card":"c","shop":"s"}`, id, at.Unix())
		}
		start := r.Now()
		r.decide(saleAt("1", start))
		r.sendImported("i", "sale", saleAt("undone", start))
		r.undoAllPages("i")
		r.ahead.Add(int64(40 * day))

		_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale",
			Events: []string{saleAt("2", start), saleAt("1", start)}})
		if err == nil || answer.Of(err).Reason != "ID_EXPIRED" || !strings.Contains(err.Error(), "events[1]") {
			t.Fatalf("a late retry got %v", err)
		}
		results, err := r.Ingest.DeliverInOrder(t.Context(), "a", []ordered.Event{
			{Type: "sale", JSON: saleAt("1", start), FallbackID: "m"},
			{Type: "sale", JSON: saleAt("3", start), FallbackID: "n"},
		})
		if err != nil || !results[0].Duplicate || results[1].Duplicate {
			t.Fatalf("a seek got %v, %v", results, err)
		}

		r.wantRetry(saleAt("2", start), r.decide(saleAt("2", start))) // old, but new
		r.decide(saleAt("undone", start))
		r.decide(saleAt("1", r.Now())) // another sale with a free id
		r.want("n", 5, "s")
	})
}

func TestRetryFindsItsFormerOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, redelivered)
		decisions := map[string]*appv1.Decision{}
		for i, source := range []string{
			redeliveredWith("id: id,", "id: id, owner: shop,"),
			redeliveredWith("id: id,", "id: id, owner: card,", "key: card", "key: login"),
			redeliveredWith("key: card", "key: login, stale: 1s", "key: shop", "key: shop, stale: 1s", "decline", "review"),
			redeliveredWith("id: id,", "id: id, owner: card,"),
		} {
			event := fmt.Sprintf(`{"id":%d,"at":%d,"card":"c","login":"l","shop":"s"}`, i, r.Now().Unix())
			decisions[event] = r.decide(event)
			r.change(source)
			r.ahead.Add(int64(7 * day))
			for event, first := range decisions {
				r.wantRetry(event, first)
			}
			r.want("n", i+1, "s")
		}
		now, later := r.Now().UnixMicro(), r.Now().Add(30*day).UnixMicro()
		if keys := r.app().FormerOwnerKeys("sale", sale("c", "s"), 0, now, now); keys != nil {
			t.Errorf("a new event is looked up at %v", keys)
		}
		if keys := r.app().FormerOwnerKeys("sale", sale("c", "s"), 0, 0, later); keys != nil {
			t.Errorf("after the window, an event is looked up at %v", keys)
		}
	})
}

func TestStoreDeclared(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const before = `{"id":"1","card":"old","shop":"s","try":1}`
		const after = `{"id":"2","card":"c","shop":"s","try":1,"method":{"pan":"secret"}}`
		r := newLabelRig(t, 1, storingAll(redelivered))
		first := r.decide(before)
		r.change(redelivered)
		second := r.decide(after)
		r.wantRetry(`{"id":"1","card":"old","shop":"s","try":2}`, first)
		r.wantRetry(`{"id":"2","card":"c","shop":"s","try":2}`, second)

		r.change(redeliveredWith("login: string", "try: int"))
		r.wantRetry(after, second)
		r.wantIDConflict(`{"id":"2","card":"c","shop":"t","try":1}`)
		r.wantIDConflict(`{"id":"1","card":"old","shop":"s","try":2}`)

		kind, err := r.Grains.Kind(app.EntityKind)
		r.must(err)
		h := &actors.History{Kind: kind, Key: "a/card/c", Limit: 1}
		r.must(r.Grains.Fetch(t.Context(), 1, &actors.Read{History: h}))
		if stored := string(h.Records[0].Payload); !strings.Contains(stored, `{"id":"2","card":"c","shop":"s"}`) {
			t.Errorf("the journal has %q", stored)
		}
	})
}

func TestRetryOutlastsAStricterVersion(t *testing.T) {
	const event, unseen = `{"id":"1","card":"c","shop":"s","login":"l"}`, `{"id":"2","card":"c","shop":"s","login":"l"}`
	for name, edit := range map[string][]string{
		"a required field": {"login: string", "login: string, currency: {type: string, required: true}"},
		"another type":     {"login: string", "login: int"},
		"a pending version": {"login: string", "login: int",
			"card, features: {", "card, features: {m: {count: sale.login}, "},
		"another owner": {"login: string", "login: int", "id: id,", "id: id, owner: shop,"},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 2, redelivered)
			first := r.decide(event)
			r.apply(redeliveredWith(edit...))
			r.wantRetry(event, first)
			r.wantRetry(strings.Replace(event, `"l"`, `" l "`, 1), first)
			r.wantIDConflict(strings.Replace(event, `"l"`, `"m"`, 1))

			events := []string{"{", event, unseen}
			_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", Events: events})
			if violations := answer.Of(err).Violations; len(violations) != 2 || !strings.Contains(violations[1].Field, "[2]") {
				t.Errorf("got %v, want the first and the last event refused", violations)
			}
			r.want("n", 1, "s")
		})
	}
}
