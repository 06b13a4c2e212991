package commands

import (
	"path/filepath"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// boxes runs commands against the actors of the app bank.
type boxes struct {
	*testapp.Client
	target string
}

func startBoxes(t *testing.T) boxes {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.ApplyBox("bank", "state: {n: 0, holds: {}}")
	return boxes{c, server.Addr()}
}

// expect runs a command, whose output must have some texts in order.
func (b boxes) expect(exit int, args []string, texts ...string) string {
	b.T.Helper()
	var out strings.Builder
	code := Run(b.T.Context(), Environment{Args: append(args, "--target", b.target), Out: &out, Err: &out,
		Getenv: func(string) string { return "" }, Catalog: testapp.Catalog()})
	rest := strings.Join(strings.Fields(out.String()), " ")
	for _, text := range texts {
		var found bool
		_, rest, found = strings.Cut(rest, text)
		if code != exit || !found {
			b.T.Fatalf("%v: exit %d, want %d and %q in:\n%s", args, code, exit, text, out.String())
		}
	}
	return out.String()
}

func (b boxes) run(command string, texts ...string) string {
	b.T.Helper()
	return b.expect(ExitDone, strings.Fields(command), texts...)
}

func (b boxes) await(key string, done func(*appv1.GetActorResponse) bool) {
	b.T.Helper()
	testkit.Eventually(b.T, "the state of "+key, func() bool {
		res, err := b.Actors.GetActor(b.T.Context(), &appv1.GetActorRequest{App: "bank", Actor: "box", Key: key})
		return err == nil && done(res)
	})
}

func TestGrainCommandsShowAnActorAsItsScriptSeesIt(t *testing.T) {
	b := startBoxes(t)
	const ada = " granary.actor/bank/box/ada "
	b.run("grain get"+ada, `{ "holds": {}, "n": 0 }`)
	b.CallBox("ada", "put", `{"n":5}`)
	b.CallBox("ada", "put", `{"holds":{"taxi":9007199254740993}}`)
	if b.TryBox("ada", "refuse", "") == nil || b.TryBox("ada", "crash", "") == nil {
		t.Fatal("a call has succeeded")
	}
	b.CallBox("ada", "ask", `{"to":"bob","method":"refuse"}`)
	b.await("ada", func(a *appv1.GetActorResponse) bool { return a.Seq == 6 })

	b.run("grain get"+ada, `{ "error": "not today", "holds": { "taxi": "9007199254740993" }, "n": 5 }`)
	b.run("grain get"+ada+"--at-seq 1", `{ "holds": {}, "n": 5 }`)
	b.run("grain ls granary.actor/bank/box/", "bank/box/ada", "bank/box/bob")
	calls := []string{"applied", `put {"n":5} → 1`, "rejected: not today", "refuse {}", "failed: box.star:", "crash {}",
		`_answered {"error":"not today","result":null} → null`}
	b.run("grain history"+ada, calls...)
	b.run("tail"+ada+"--from beginning --until-live", calls...)
	b.run("grain history"+ada+"--diff", "#1", "n 0 → 5", "#2", `holds.taxi + "9007199254740993"`, "#3", "no changes")
	b.run("grain history"+ada+"--limit 1 -o json", `"payload":{"args":{"n":5},"method":"put"}`,
		`"path":["n"],"value":5}`, `"result":1`)
	file := filepath.Join(t.TempDir(), "boxes.parquet")
	b.expect(ExitDone, []string{"export", "SELECT * FROM bank_box", "--to", file}, "1 row")
}

func TestDeletingAnActorsGrainTellsItsCallers(t *testing.T) {
	b := startBoxes(t)
	b.CallBox("ada", "ask", `{"to":"bob","method":"stall"}`)
	b.await("bob", func(a *appv1.GetActorResponse) bool { return a.Waiters == 1 })
	b.run("grain delete granary.actor/bank/box/bob --yes", "1 record")
	b.await("ada", func(a *appv1.GetActorResponse) bool { return strings.Contains(a.Json, "was deleted before") })
	b.run("grain get granary.actor/bank/box/bob", "no records")
}

func TestActorsMessagesArePlainJSON(t *testing.T) {
	b := startBoxes(t)
	b.CallBox("ada", "say", `{"value":{"cents":5}}`)
	b.CallBox("ada", "say", `{"value":{"cents":500}}`)
	b.run("grain delete granary.actor/bank/box/ada --yes", "2 records")
	b.ApplyBox("bank2", "state: {}")
	b.CallBox("eve", "say", `{"value":{"cents":600}}`)
	b.Apply("{app: sums, events: {said: {fields: {key: string, cents: {type: int, from: value.cents}}}}," +
		"entities: {box: {key: key, features: {cents: {sum: said.cents}}}}}")

	b.run("subscription create feed --stream app.actors --from beginning --app sums --event said")
	b.AwaitFeatures("box", "ada", map[string]any{"cents": int64(505)})
	b.AwaitFeatures("box", "eve", map[string]any{"cents": int64(600)})
	b.run("subscription create large --stream app.actors/bank --from beginning --filter data.value.cents>100")
	consumed := b.run("consume large --wait 1s -o json", `"key":"box/ada"`,
		`{"actor":"box","app":"bank","key":"ada","time":`, `"value":{"cents":500}}`)
	tailed := b.run("tail app.actors/bank/ --from beginning --until-live", `"value":{"cents":5}}`, `{"cents":500}}`)
	if strings.Count(consumed, "cents") != 1 || strings.Count(tailed, "cents") != 2 {
		t.Errorf("consumed %s and tailed %s", consumed, tailed)
	}
	for prefix, want := range map[string]int{"bank/box/a": 2, "bank/box/e": 0, "bank2/box/": 1, "bank/1": 0} {
		tailed = b.run("tail app.actors/" + prefix + " --from beginning --until-live")
		if strings.Count(tailed, "cents") != want {
			t.Errorf("the prefix %s selects %q, want %d messages", prefix, tailed, want)
		}
	}
}

func TestActorsAreNotReplayed(t *testing.T) {
	b := startBoxes(t)
	b.expect(ExitFailed, []string{"replay", "granary.actor"}, "no script would run")
	b.expect(ExitFailed, []string{"kind", "rebuild", "granary.actor", "--yes"}, "no script runs again")
}
