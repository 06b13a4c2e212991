package apps_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/serve/reviews"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

const aliasKey = ", alias: {of: sale, id: attempt, as: [charge, intent]}"

const aliasApp = `
app: a
edition: 2
events:
  sale: {id: id, time: at, fields: {id: string, at: time, card: string, shop: string}}
  result: {id: id, time: at, fields: {id: string, at: time, attempt: string, charge: string, intent: string}` +
	aliasKey + `}
  dispute: {id: id, time: at, fields: {id: string, at: time, charge: string, cents: int}}
labels:
  fraud: {of: sale, by: dispute.charge}
entities:
  card: {key: card, features: {frauds: {count: fraud}}}
decide:
  sale: {rules: [{name: all, when: card.frauds >= 0, then: review}]}
`

// aliasRig gives each sale a card with the same key. The id of a result is ATTEMPT:CHARGE.
type aliasRig struct{ *rig }

func inAliasRig(t *testing.T, shards int, source string, test func(aliasRig)) {
	inBubble(t, func(t *testing.T) { test(aliasRig{newRig(t, shards, source)}) })
}

func (r aliasRig) sale(id string) { r.sendApart("sale", fmt.Sprintf(`{"id":%q,"card":%[1]q}`, id)) }

func (r aliasRig) claim(id, alias string) {
	r.sendApart("result", fmt.Sprintf(`{"id":"%s:%s","attempt":%[1]q,"charge":%q}`, id, alias))
}

func (r aliasRig) dispute(alias string) {
	r.sendApart("dispute", fmt.Sprintf(`{"id":%q,"charge":%[1]q}`, alias))
}

// wantFrauds checks the cards of some sales, and the labels of those sales in the training set.
func (r aliasRig) wantFrauds(want string, ids ...string) {
	r.t.Helper()
	if got := r.featuresOf("card", ids...); got != want {
		r.t.Errorf("the frauds of %v are %s, want %s", ids, got, want)
	}
	for i, n := range strings.Fields(want) {
		r.wantRows(fmt.Sprintf("SELECT count(*) FROM a_sale_features WHERE fraud AND card = '%s'", ids[i]), "("+n+")")
		r.wantRows(fmt.Sprintf("SELECT count(*) FROM a_sale_decisions WHERE _fraud AND card = '%s'", ids[i]), "("+n+")")
	}
}

func (r aliasRig) wantUnmatched(want int64) {
	r.t.Helper()
	r.must(r.Barrier.AwaitLabels(r.t.Context(), "a"))
	res, err := r.Monitor.Stats(r.t.Context(), &appv1.GetAppStatsRequest{App: "a"})
	r.must(err)
	if got := spec.Find(res.UnmatchedLabels, "fraud").GetCount(); got != want {
		r.t.Errorf("%d labels are unmatched, want %d", got, want)
	}
}

func (r aliasRig) wantExplained(alias, want string) {
	r.t.Helper()
	res, err := r.Reads.Explain(r.t.Context(), &appv1.ExplainDecisionRequest{App: "a", Id: alias})
	if got := res.GetDecision().GetId(); got != want {
		r.t.Errorf("%s stands for %q, want %q: %v", alias, got, want, err)
	}
}

func TestAliasInAnyOrder(t *testing.T) {
	inAliasRig(t, 4, aliasApp, func(r aliasRig) {
		for _, order := range []string{"scd", "sdc", "csd", "cds", "dsc", "dcs"} {
			alias := "ch_" + order
			steps := map[rune]func(){
				's': func() { r.sale(order) },
				'c': func() { r.claim(order, alias) },
				'd': func() { r.dispute(alias) },
			}
			for range 2 {
				for _, step := range order {
					steps[step]()
				}
				r.wantFrauds("1", order)
			}
			r.wantExplained(alias, order)
		}
		r.wantUnmatched(0)
		r.dispute("ch_early")
		r.claim("unsent", "ch_early")
		r.wantUnmatched(1)

		ctx := r.t.Context()
		ids := []string{"ch_scd", "ch_early", "scd"}
		matched, err := r.Ingest.MatchLabels(ctx, &appv1.MatchLabelsRequest{App: "a", Label: "fraud", Ids: ids})
		r.must(err)
		filter, err := r.Reviews.WithoutAlias(ctx, []string{reviews.AppPrefix + "a"}, &reviewv1.ListCasesRequest{Key: ids[0]})
		r.must(err)
		if !slices.Equal(matched.Unmatched, []uint32{1}) || filter.Key != "scd" {
			r.t.Errorf("got %v and %v", matched, filter)
		}
	})
}

func TestAliasConcurrently(t *testing.T) {
	inAliasRig(t, 4, aliasApp, func(r aliasRig) {
		var wg sync.WaitGroup
		for i := range 40 {
			for _, e := range [][2]string{
				{"sale", `{"id":"a%d","card":"a"}`},
				{"sale", `{"id":"b%d","card":"b"}`},
				{"result", `{"attempt":"a%d","charge":"ch%[1]d"}`},
				{"result", `{"attempt":"b%d","charge":"ch%[1]d"}`},
				{"dispute", `{"charge":"ch%d"}`},
			} {
				wg.Go(func() { r.sendAs(e[0], false, fmt.Sprintf(e[1], i)) })
			}
		}
		wg.Wait()
		r.wantUnmatched(0)
		r.wantRows("SELECT count(*) FROM a_sale_features WHERE fraud", "(40)")
		r.wantFrauds(r.featuresOf("card", "a", "b"), "a", "b")
	})
}

func TestAliasBelongsToItsFirstClaim(t *testing.T) {
	inAliasRig(t, 2, aliasApp, func(r aliasRig) {
		for _, id := range []string{"z", "b"} {
			r.sale(id)
			r.claim(id, "ch")
		}
		r.dispute("ch")
		r.wantFrauds("1 0", "z", "b")
		r.takeBack("result", "z:ch")
		r.wantFrauds("0 1", "z", "b")
		r.sale("ch") // an own id wins
		r.wantFrauds("0 1", "b", "ch")
		r.takeBack("sale", "ch")
		r.wantFrauds("1 0", "b", "ch")
		r.takeBack("dispute", "ch")
		r.wantFrauds("0", "b")
		r.wantUnmatched(0)
	})
}

func TestAliasInRetractions(t *testing.T) {
	inAliasRig(t, 2, aliasApp, func(r aliasRig) {
		r.sale("p")
		r.sendApart("result", `{"id":"r","attempt":"p","charge":"ch","intent":"pi"}`)
		for _, names := range [][2]string{{"ch", "p"}, {"p", "ch"}, {"pi", "ch"}} {
			r.sendApart("fraud_label", fmt.Sprintf(`{"id":%q}`, names[0]))
			r.wantFrauds("1", "p")
			r.takeBack("fraud_label", names[1])
			r.wantFrauds("0", "p")
		}
		r.dispute("ch")
		r.takeBack("result", "r")
		r.wantFrauds("0", "p")
		r.wantExplained("ch", "")
		r.wantUnmatched(1)
		r.claim("p", "ch")
		r.wantFrauds("1", "p")
		r.takeBack("sale", "ch")
		r.wantFrauds("0", "p")
	})
}

func TestAliasesDoNotLoop(t *testing.T) {
	inAliasRig(t, 1, aliasApp, func(r aliasRig) {
		r.claim("x", "y")
		r.claim("y", "x")
		r.dispute("x")
		r.wantUnmatched(1)
	})
}

func TestAliasMovesManyLabels(t *testing.T) {
	source := strings.NewReplacer("dispute.charge", "dispute.charge, amount: dispute.cents", "count: fraud",
		"sum: fraud.amount").Replace(aliasApp)
	inAliasRig(t, 2, source, func(r aliasRig) {
		for i := range 70 {
			r.sendAs("dispute", false, fmt.Sprintf(`{"id":"%d","charge":"ch","cents":1}`, i))
		}
		for _, id := range []string{"a", "b"} {
			r.sale(id)
			r.claim(id, "ch")
		}
		before := r.featuresOf("card", "a", "b")
		r.takeBack("result", "a:ch")
		if after := r.featuresOf("card", "a", "b"); before != "70 0" || after != "0 70" {
			r.t.Errorf("got %s, and after the retraction %s", before, after)
		}
	})
}

func TestAliasCoversStoredEvents(t *testing.T) {
	without := strings.Replace(aliasApp, aliasKey, "", 1)
	inAliasRig(t, 2, without, func(r aliasRig) {
		for _, id := range []string{"z", "b"} {
			r.sale(id)
			r.claim(id, "ch")
		}
		r.dispute("ch")
		r.change(aliasApp)
		r.wantFrauds("1 0", "z", "b")
		r.startRebuild(&pb.AppRebuild{})
		r.fill(nil)
		r.wantFrauds("1 0", "z", "b")
		r.change(without)
		r.wantFrauds("0 0", "z", "b")
		r.wantExplained("ch", "")
		r.takeBack("result", "z:ch")
		r.sleeps = true // the shards' copies of the app must expire during the backfill's fence
		r.change(aliasApp)
		r.wantFrauds("0 1", "z", "b")
	})
}

func TestAliasIsBackfilledWithoutLabels(t *testing.T) {
	source := strings.NewReplacer("labels:\n  fraud: {of: sale, by: dispute.charge}", "", "count: fraud", "count: sale").
		Replace(aliasApp)
	inAliasRig(t, 1, strings.Replace(source, aliasKey, "", 1), func(r aliasRig) {
		r.sale("p")
		r.claim("p", "ch")
		r.change(source)
		r.wantExplained("ch", "p")
	})
}

func TestAliasIsDeletedWithItsEvent(t *testing.T) {
	for name, remove := range map[string]func(aliasRig){
		"erasure": func(r aliasRig) { r.erase("card", "p") },
		"ttl":     func(r aliasRig) { r.sweepAfter(41 * 24 * time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			inAliasRig(t, 1, strings.Replace(aliasApp, "key: card", "key: card, ttl: 40d", 1), func(r aliasRig) {
				r.sale("p")
				r.claim("p", "ch")
				r.dispute("ch")
				r.claim("other", "taken")
				r.claim("p", "taken")
				r.dispute("taken")
				remove(r)
				if r.exists(app.CaseGrain("a/sale/ch")) || r.exists(app.CaseGrain("a/sale/p")) {
					r.t.Error("an id grain remains")
				}
				r.wantRows("SELECT id FROM a_result UNION ALL SELECT id FROM a_dispute", "('other:taken'), ('taken')")
			})
		})
	}
}

func TestAliasFromBeforeTheExportedRange(t *testing.T) {
	const early, late = `"at":"2024-03-01T12:00:00Z"}`, `"at":"2024-03-09T12:00:00Z"}`
	for name, c := range map[string]struct{ event, json, alias, want string }{
		"early claim": {"result", `{"attempt":"p","charge":"old",`, "old", "(1)"},
		"rival":       {"result", `{"attempt":"other","charge":"ch",`, "ch", "(NULL)"},
		"own id":      {"sale", `{"id":"ch","card":"other",`, "ch", "(NULL)"},
	} {
		t.Run(name, func(t *testing.T) {
			inAliasRig(t, 1, aliasApp, func(r aliasRig) {
				r.sendApart(c.event, c.json+early)
				r.sendApart("sale", `{"id":"p","card":"p",`+late)
				r.sendApart("result", `{"attempt":"p","charge":"ch",`+late)
				r.dispute(c.alias)
				r.wantRows("SELECT fraud FROM a_sale_features WHERE event_time > '2024-03-09'", c.want)
			})
		})
	}
}

func TestAliasInABacklog(t *testing.T) {
	inAliasRig(t, 4, aliasApp, func(r aliasRig) {
		r.apply(strings.Replace(aliasApp, "app: a", "app: b", 1))
		var events []ordered.Event
		for i := range 30 {
			events = append(events, fedEvent(3*i, 0, "sale", `{"id":"%d","card":"%d"}`, i, i%3),
				fedEvent(3*i+1, 0, "result", `{"attempt":"%d","charge":"ch%[1]d"}`, i),
				fedEvent(3*i+2, 0, "dispute", `{"charge":"ch%d"}`, i))
		}
		rand.New(rand.NewPCG(1, 0)).Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
		for i := range events {
			events[i].Time += int64(i) * 1e6
		}
		for run := range slices.Chunk(events, 45) {
			r.compareRun(run)
		}
	})
}
