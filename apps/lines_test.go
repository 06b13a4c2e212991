package apps_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/warning"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	lineEvent    = "  line: {each: sale.items}\n"
	lineFeatures = "  product: {key: sku, features: {sold: {sum: line.count, over: 1h}, most: {max: line.count}}}\n"
	withLines    = `
app: a
edition: 2
events:
` + lineEvent + `  sale:
    id: id
    time: at
    store: declared
    fields:
      id: int
      at: time
      card: {type: string, from: buyer.card}
      items: {type: [{sku: string, count: {type: int, from: qty}}], from: cart.items}
      kinds: {type: int, value: size(items)}
entities:
` + lineFeatures + `  card: {key: card, features: {sales: {count: sale}}}
`
)

var withoutLines = strings.NewReplacer(lineEvent, "", lineFeatures, "").Replace(withLines)

// teaSale returns a sale with a line of tea for each count.
func teaSale(id any, card string, counts ...int) string {
	var items []string
	for _, n := range counts {
		items = append(items, fmt.Sprintf(`{"sku":"tea","qty":%d,"cents":5}`, n))
	}
	return fmt.Sprintf(`{"id":%v,"buyer":{"card":%q,"login":"l-%[2]s"},"cart":{"items":[%s]}}`, id, card,
		strings.Join(items, ","))
}

func secondsAgo(seconds int, event string) string {
	return fmt.Sprintf(`{"at":%d,%s`, time.Now().Unix()-int64(seconds), event[1:])
}

func (r *rig) wantTea(want string) {
	r.t.Helper()
	if got := r.featuresOf("product", "tea"); got != want {
		r.t.Errorf("tea has %s, want %s", got, want)
	}
}

func (r *rig) wantIncompleteFeatures(want ...string) {
	r.t.Helper()
	if got := r.Registry.Status("a", r.app()).Incomplete; !slices.Equal(got, want) {
		r.t.Errorf("%v are incomplete, want %v", got, want)
	}
}

func TestLinesFollowTheirParent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 4, withLines)
		res := r.sendAs("sale", true, teaSale(1, "ada", 2, 9), teaSale(1, "ada", 2, 9), teaSale(1, "ada", 2, 9, 4),
			secondsAgo(60, teaSale(2, "bob", 3)), teaSale(3, "bob"))
		if res.Accepted != 3 || len(res.Duplicates) != 1 || len(res.Conflicts) != 1 {
			t.Errorf("got %v", res)
		}
		r.wantTea("14 9")
		r.wantIncompleteFeatures()
		r.wantRows(`SELECT line_id, l.card, l.kinds, count FROM a_line l JOIN a_sale s USING (id, _owner, event_time)
			ORDER BY 1`, "('1/1', 'ada', 2, 2), ('1/2', 'ada', 2, 9), ('2/1', 'bob', 1, 3)")

		_, err := r.Retractions.RetractEvents(t.Context(),
			&appv1.RetractEventsRequest{App: "a", Event: "line", Ids: []string{"1/1"}})
		if err == nil {
			t.Error("a line was retracted alone")
		}
		r.takeBack("sale", "1")
		r.wantTea("3 3")

		for range 2 {
			_, err = r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", BatchId: "b", WaitAll: true,
				Events: []string{teaSale("null", "bob", 1, 1)}})
			r.must(err)
			r.sendImported("file", "sale", secondsAgo(90, teaSale(4, "eve", 7, 8)))
			r.wantTea("20 8")
			if n := r.undoAllPages("file"); n != 1 {
				t.Errorf("the undo counts %d events", n)
			}
			r.wantTea("5 3")
		}
		r.erase("card", "bob")
		r.wantRows("SELECT count(*) FROM a_line", "(0)")
	})
}

func TestLinesUpToTheLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, withLines)
		ones := slices.Repeat([]int{1}, plan.MaxLines+1)
		for want, event := range map[string]string{
			"2001 lines":         teaSale(1, "ada", ones...),
			"items: line 1: sku": strings.Replace(teaSale(1, "ada", 1), "tea", strings.Repeat("x", 600), 1),
		} {
			_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{event}})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		r.sendAs("sale", true, teaSale(1, "ada", ones[1:]...), teaSale(2, "ada", 1))
		r.wantTea("2001 1")
		r.wantRows("SELECT count(DISTINCT line_id) FROM a_line", "(2001)")
		r.takeBack("sale", "1")
		r.wantTea("1 1")
	})
}

// renamedLines makes two lines of each item while it is pending.
var renamedLines = strings.NewReplacer("  line:", "  part:", "line.count", "part.count",
	"sales:", "variety: {sum: sale.kinds}, sales:").Replace(withLines)

func teaSaleOf(id, items int) string { return teaSale(id, "ada", slices.Repeat([]int{1}, items)...) }

func TestLinesOfBothVersionsCountTogether(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, withLines)
		r.settles = true
		stored, large := teaSaleOf(1, 1001), teaSaleOf(2, 1001)
		r.sendAs("sale", true, stored)
		r.apply(renamedLines)

		for _, history := range []bool{false, true} {
			_, err := r.Send(t.Context(),
				&appv1.SendEventsRequest{App: "a", Event: "sale", History: history, Events: []string{large}})
			if err == nil || !strings.Contains(err.Error(), "2002 lines") {
				t.Errorf("history=%t: got %v", history, err)
			}
		}
		results, err := r.Ingest.DeliverInOrder(t.Context(), "a", []ordered.Event{{Type: "sale", JSON: large}})
		r.must(err)
		if results[0].Outcome != actors.Rejected || !strings.Contains(results[0].Reason, "2002 lines") {
			t.Errorf("a feed got %+v", results[0])
		}
		res := r.sendAs("sale", true, stored, teaSaleOf(3, 1000))
		if res.Accepted != 1 || len(res.Duplicates) != 1 {
			t.Errorf("a retry and a sale at the limit got %v", res)
		}
		r.wantTea("2001 1")

		r.fill(nil)
		r.sleeps = true
		r.sendAs("sale", true, large)
		r.wantRows("SELECT id, count(*) FROM a_part GROUP BY id", "(2, 1001), (3, 1000)")
	})
}

func TestOwnerReturnsAnEventThatAnEarlierVersionChecked(t *testing.T) {
	const limit = "decide: {sale: {rules: [{name: many, when: card.daily > 5, then: decline}]}}"
	withLimit := strings.NewReplacer("sales:", "daily: {count: sale, over: 1d, ahead: 1d}, sales:")
	for _, c := range []struct{ name, decide, reason string }{
		{"one attempt", "", answer.ShardOverloaded},
		{"several attempts", limit, answer.ShardUnavailable},
	} {
		runInBubble(t, c.name, func(t *testing.T) {
			r := newRig(t, 2, withLimit.Replace(withLines)+c.decide)
			r.settles = true
			req, err := r.Ingest.Prepare(t.Context(),
				&appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{secondsAgo(1e6, teaSaleOf(1, 1001))}})
			r.must(err)
			r.apply(withLimit.Replace(renamedLines) + c.decide)
			time.Sleep(2 * app.MaxAge) // the owner reads the app again
			req.Start(t.Context(), r.Grains.Router, false)
			_, err = req.Wait(t.Context())
			if err == nil || answer.Of(err).Reason != c.reason {
				t.Errorf("got %v, want %s", err, c.reason)
			}
			r.wantRows("SELECT count(*) FROM a_sale", "(0)")
			r.sendAs("sale", true, teaSaleOf(1, 500)) // the id is still free
			r.wantTea("500 1")
		})
	}
}

func TestLinesOfEarlierEventsAreIncomplete(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, withoutLines)
		r.settles = true
		edit := func(source, want string) {
			t.Helper()
			res, err := r.tryApply(source)
			r.must(err)
			draft, err := r.Registry.Parse(t.Context(), source, nil, registry.Anyone)
			r.must(err)
			tested, err := plan.DraftIn(r.app().State, draft.Spec)
			r.must(err)
			if all := fmt.Sprint(res.Warnings, warning.OfLines(tested.Active.Version)); strings.Count(all, want) != 2 {
				t.Errorf("the warnings of the apply and the backtest are %s, want %q in each", all, want)
			}
			r.apply(source)
		}
		r.sendAs("sale", true, teaSale(1, "ada", 9))
		source := strings.Replace(withLines, "sales:", "recent: {count: sale, over: 1d}, sales:", 1)
		edit(source, "reach them: product.sold, product.most")
		r.sendAs("sale", true, teaSale(1, "ada", 9), teaSale(2, "ada", 2)) // the version is pending
		r.fill(nil)
		r.wantTea("2 2")
		r.wantIncompleteFeatures("product.sold", "product.most")
		r.takeBack("sale", "1")
		r.ahead.Add(int64(66 * time.Minute))
		r.startRebuild(&pb.AppRebuild{})
		r.fill(nil)
		r.wantTea("0 2")
		r.wantIncompleteFeatures("product.most")

		source = strings.NewReplacer("sku: string", "sku: string, cents: int",
			"most:", "paid: {sum: line.cents, over: 1h}, most:").Replace(source)
		edit(source, "new or changed cents")
		r.ahead.Add(int64(66 * time.Minute)) // the gap lasts until the activation
		r.fill(nil)
		r.wantIncompleteFeatures("product.paid", "product.most")
		edit(strings.Replace(source, "from: qty", "from: units", 1), "new or changed count")
		r.wantIncompleteFeatures("product.sold", "product.paid", "product.most")
	})
}

func TestLinesOfAProvisionalParent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, strings.ReplaceAll(withoutLines, "sale", "other"))
		r.sendAs("other", true, teaSale(1, "ada")) // the shard now has a copy of the first version
		r.apply(withLines)
		r.sleeps = true
		r.sendAs("sale", true, teaSale(1, "ada", 2, 3))
		r.wantTea("5 3")
		r.takeBack("sale", "1")
		r.wantTea("0 <nil>")
	})
}

func TestLinesAreErasedUnderANewKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		source := strings.Replace(withLines, "store: declared", "store: all", 1)
		r := newRig(t, 2, source)
		r.sendAs("sale", true, teaSale(1, "ada", 2))
		r.change(strings.Replace(source, "buyer.card", "buyer.login", 1))
		r.erase("card", "l-ada")
		r.wantRows("SELECT count(*) FROM a_line", "(0)")
	})
}

func TestLinesDoNotOutliveTheirOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, withLines)
		line := &pb.Event{Type: "line", Json: `{"card":"ada","sku":"tea","count":9}`,
			Line: &pb.Line{Seq: 1, Arrived: r.Now().UnixMicro(), Position: 1}}
		owner := app.EntityGrain("a/card/ada")
		event, err := r.Grains.Event(owner, line)
		r.must(err)
		_, err = r.Grains.CommitAll(t.Context(), []actors.Event{event})
		r.must(err)
		if r.exists(owner) {
			t.Error("the line has created its owner")
		}
		r.sendAs("sale", true, teaSale(1, "ada", 2))
		_, _ = r.Grains.CommitAll(t.Context(), []actors.Event{event}) // the owner's next life rejects it
		r.wantRows("SELECT count FROM a_line", "(2)")
	})
}

func TestLinesAreDecidedInOrder(t *testing.T) {
	const limit = "decide: {line: {rules: [{name: out, when: product.sold >= 7, then: decline}]}}"
	for _, history := range []bool{false, true} {
		runInBubble(t, fmt.Sprint("history=", history), func(t *testing.T) {
			r := newRig(t, 4, withLines+limit)
			req := &appv1.SendEventsRequest{App: "a", Event: "sale", WaitAll: true, History: history}
			for i := range 10 {
				req.Events = append(req.Events, secondsAgo(100-i, teaSale("null", fmt.Sprint(i), 1, 1)))
			}
			_, err := r.Send(t.Context(), req)
			r.must(err)
			r.wantRows("SELECT count(*), max(card) FROM a_line_decisions WHERE outcome = 'approve'", "(7, '3')")
		})
	}
}

func TestLinesCountInTheNextDecision(t *testing.T) {
	for _, history := range []bool{false, true} {
		runInBubble(t, fmt.Sprint("history=", history), func(t *testing.T) {
			r := newRig(t, 4, strings.Replace(withLines, "sales:", "units: {sum: line.count}, sales:", 1)+"decide: {sale: {}}")
			req := &appv1.SendEventsRequest{App: "a", Event: "sale", WaitAll: true, History: history}
			for i := range 3 {
				req.Events = append(req.Events, secondsAgo(100-i, teaSale(i, "ada", 1, 2)))
			}
			_, err := r.Send(t.Context(), req)
			r.must(err)
			r.wantRows("SELECT card_units FROM a_sale_decisions ORDER BY event_time", "(0), (3), (6)")
		})
	}
}

func TestLinesOfAFeed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, withLines+"decide: {line: {}}")
		run := []ordered.Event{{Type: "sale", JSON: teaSale("null", "ada", 2, 3), FallbackID: "m1",
			Time: r.Now().Add(-2 * time.Hour).UnixMicro(), Lagging: []string{"stock"}}}
		for range 2 {
			_, err := r.Ingest.DeliverInOrder(t.Context(), "a", run)
			r.must(err)
		}
		r.wantTea("0 3")
		r.wantRows("SELECT count(*) FROM a_line_decisions WHERE degraded", "(2)")
	})
}

func TestLinesGiveLabels(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, strings.NewReplacer("most: {max: line.count}", "back: {count: returned}",
			lineEvent, lineEvent+"  refund: {fields: {id: int, parts: [{of: string}]}, id: id}\n  part: {each: refund.parts}\n",
		).Replace(withLines)+"labels: {returned: {of: line, by: part.of}}")
		r.sendAs("sale", true, teaSale(1, "ada", 1, 1, 1))
		r.sendAs("refund", true, `{"id":7,"parts":[{"of":"1/1"},{"of":"1/3"}]}`)
		r.wantTea("3 2")
		r.takeBack("refund", "7")
		r.wantTea("3 0")
	})
}

func TestLinesAndTimersFollowEachOther(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := timerRig{newLabelRig(t, 2, strings.Replace(withLines, lineEvent, lineEvent+`
  unsold: {after: line, wait: 20s, per: product}
  left: {after: sale, wait: 20s, per: card}
  left_line: {each: left.items}
`, 1))}
		r.sendAs("sale", true, teaSale(1, "ada", 2, 3))
		r.work(90 * time.Second)
		const counts = "SELECT (SELECT total(count) FROM a_unsold), (SELECT total(count) FROM a_left_line)"
		r.wantRows(counts, "(3.0, 5.0)")
		r.erase("card", "ada")
		r.wantRows(counts, "(0.0, 0.0)")
	})
}

func TestLinesSurviveACrash(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, withLines)
		sales := []string{teaSale(1, "ada", slices.Repeat([]int{1}, 150)...), teaSale(2, "bob", 2, 3)}
		r.sendAs("sale", false, sales...)
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		r.sleeps = true
		r.sendAs("sale", true, sales...)
		r.wantTea("155 3")
	})
}
