//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

func TestCorrectedDirectory(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		if !old.hasCorrections() {
			t.Skip("the release has no retractions, pins or catalogues")
		}
		c, backups := startCluster(t, old, standalone), "file://"+t.TempDir()
		n := c.nodes[0]
		d := newDepot(c, n)
		d.cli(n, "backup", "create", backups)
		c.stop(n, syscall.SIGKILL)
		c.verifyEveryTurn(n, trainingOrders)

		c.start(n, current)
		c.awaitHealthy()
		d.finish(n)
		c.stop(n, syscall.SIGTERM)
		c.verifyEveryTurn(n, trainingOrders)

		d.check(c.restore(backups))
	})
}

// depot uses the app of testdata/depot.yaml. Ada has retractions, and Bob has an undone import.
type depot struct {
	*cluster
	keptImport, delistingImport string
	imports                     string // as the old release lists them
	pinnedScores                any
}

const (
	trainingOrders = 320 // a fifth are frauds: enough to train a model

	orderHeader = "id,at,buyer,cents,fraud\n"
	keptOrders  = orderHeader + "b1,2020-01-01T01:00:00Z,bob,10,0\nb2,2020-01-01T02:00:00Z,bob,20,1\n"
	wrongOrders = orderHeader + "b3,2020-01-01T03:00:00Z,bob,5000,1\nb4,2020-01-01T04:00:00Z,bob,30,1\n"
)

// adaOrder has its amount as its id.
func adaOrder(cents int) string {
	return jsonText(object{"id": fmt.Sprint(cents), "at": checkoutTime(1), "buyer": "ada", "cents": cents})
}

// newDepot writes the data through a node of the old release.
func newDepot(c *cluster, n *fleet.Node) *depot {
	d := &depot{cluster: c}
	d.apply(n, "")
	pin := d.train(n, 0)
	d.apply(n, fmt.Sprint(", pin: ", pin))
	d.train(n, 1)
	testkit.SucceedsSoon(c.t, func() error {
		d.pinnedScores = d.scores(n)
		return includesEach("scores", d.pinnedScores, []any{object{"training": fmt.Sprint(pin)}})
	})

	d.sendTo(n, "depot", "order", []string{adaOrder(100), adaOrder(200), adaOrder(900)})
	d.sendTo(n, "depot", "fraud_label", []string{`{"id":"100","value":true}`, `{"id":"200","value":true}`})
	d.awaitBuyer(n, "ada", 3, 900, 2)
	d.cli(n, "app", "retract", "depot", "order", "900", "--yes")
	d.cli(n, "app", "retract", "depot", "fraud_label", "100", "--yes")

	d.keptImport = d.importOrders(n, keptOrders)
	wrongImport := d.importOrders(n, wrongOrders)
	d.awaitBuyer(n, "bob", 4, 5000, 3)
	d.cli(n, "import", "undo", wrongImport, "--yes")

	d.importRows(n, "catalog", "item,stock\nlamp,3\ntent,2\nstove,1\n")
	d.delistingImport = d.importRows(n, "catalog", "item,stock\ntent,4\nstove,5\n", "--complete")
	d.imports = d.cli(n, "import", "ls")
	d.check(n)
	return d
}

// check expects the answers that the old release gave. It changes none of them.
func (d *depot) check(n *fleet.Node) {
	d.t.Helper()
	d.sendTo(n, "depot", "order", []string{adaOrder(900)}) // a retry must not bring it back
	d.awaitBuyer(n, "ada", 2, 200, 1)
	d.awaitBuyer(n, "bob", 2, 20, 1)
	explained := d.retry(n, appService+"ExplainDecision", object{"app": "depot", "event": "order", "id": "900"})
	must(d.t, expect(explained["retractTime"] != nil, "the order is not retracted: %v", explained))
	must(d.t, includesEach("imports", d.cli(n, "import", "ls"), d.imports))
	d.awaitItems(n, "stove", "tent")
	d.awaitPinnedScores(n)
}

// finish makes further corrections after the upgrade, whose results depend on those of the old release.
func (d *depot) finish(n *fleet.Node) {
	d.t.Helper()
	d.check(n)
	d.cli(n, "app", "retract", "depot", "order", "200", "--yes")
	d.awaitBuyer(n, "ada", 1, 100, 0)

	d.importOrders(n, wrongOrders) // the undo has freed their ids
	d.cli(n, "import", "undo", d.keptImport, "--yes")
	d.awaitBuyer(n, "bob", 2, 5000, 2)

	d.cli(n, "import", "undo", d.delistingImport, "--yes")
	d.awaitItems(n, "lamp", "tent", "stove")

	d.train(n, 2)
	d.awaitPinnedScores(n)
}

func (d *depot) cli(n *fleet.Node, args ...string) string {
	d.t.Helper()
	return run(d.t, "", d.running[n].binary, append(args, "-o=json", "--target", n.API)...)
}

func (d *depot) apply(n *fleet.Node, modelKeys string) {
	source, err := os.ReadFile("testdata/depot.yaml")
	must(d.t, err)
	text := strings.Replace(string(source), "learn: fraud", "learn: fraud"+modelKeys, 1)
	d.retry(n, appService+"ApplyApp", object{"source": text})
}

// importRows returns the id of the import.
func (d *depot) importRows(n *fleet.Node, event, csv string, flags ...string) string {
	d.t.Helper()
	path := filepath.Join(d.t.TempDir(), "rows.csv")
	must(d.t, os.WriteFile(path, []byte(csv), 0o600))
	out := d.cli(n, append([]string{"import", "app", "depot", event, path}, flags...)...)
	var report struct{ ImportID string }
	must(d.t, json.Unmarshal([]byte(out), &report))
	return report.ImportID
}

func (d *depot) importOrders(n *fleet.Node, csv string) string {
	d.t.Helper()
	return d.importRows(n, "order", csv, "--history", "--label-delay=1h")
}

// train imports a round of labelled orders, and returns the number of a new training.
func (d *depot) train(n *fleet.Node, round int) (training int) {
	d.t.Helper()
	before := d.newestTraining(n)
	csv := []byte(orderHeader)
	for i := round * trainingOrders; i < (round+1)*trainingOrders; i++ {
		csv = fmt.Appendf(csv, "t%d,%s,t%d,%d,%t\n", i, checkoutTime(i), i%41, 1000*(i%5)+i, i%5 == 4)
	}
	d.importOrders(n, string(csv))
	testkit.SucceedsSoon(d.t, func() error {
		training = d.newestTraining(n)
		return expect(training > before, "no training after number %d", before)
	})
	return training
}

func (d *depot) newestTraining(n *fleet.Node) (number int) {
	var report struct {
		Models [1]struct{ Trainings []struct{ Number int } }
	}
	must(d.t, json.Unmarshal([]byte(d.cli(n, "app", "models", "depot")), &report))
	for _, training := range report.Models[0].Trainings {
		number = max(number, training.Number)
	}
	return number
}

func (d *depot) scores(n *fleet.Node) any {
	order := jsonText(object{"id": "preview", "at": checkoutTime(1), "buyer": "nobody", "cents": 4100})
	request := object{"app": "depot", "event": "order", "json": order}
	return d.retry(n, appService+"PreviewEvent", request)["decision"].(object)["scores"]
}

func (d *depot) awaitPinnedScores(n *fleet.Node) {
	d.t.Helper()
	testkit.SucceedsSoon(d.t, func() error { return includesEach("pinned scores", d.scores(n), d.pinnedScores) })
}

func (d *depot) awaitBuyer(n *fleet.Node, key string, orders, largest, frauds int) {
	d.t.Helper()
	request := object{"app": "depot", "entity": "buyer", "keys": []string{key}}
	d.awaitResponse(n, appService+"GetFeatures", request, object{"rows": []any{intRow(orders, largest, frauds)}})
}

// awaitItems takes the listed items in descending order of their stock.
func (d *depot) awaitItems(n *fleet.Node, keys ...string) {
	d.t.Helper()
	var items []any
	for _, key := range keys {
		items = append(items, object{"key": key})
	}
	request := object{"app": "depot", "event": "home", "json": `{"buyer":"eve"}`, "fresh": true}
	d.awaitResponse(n, appService+"Rank", request, object{"ranking": object{"items": items}})
}
