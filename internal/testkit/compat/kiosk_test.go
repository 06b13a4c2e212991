//go:build compat

package compat

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

func TestWebhookDirectory(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		if !old.hasSources() {
			t.Skip("the release has no sources, refunds, pinned items or columnar copies")
		}
		c, backups := startCluster(t, old, standalone), "file://"+t.TempDir()
		n := c.nodes[0]

		// The first two rounds have columnar copies, and the third stays in the log.
		k := newKiosk(c, n)
		k.round(n)
		c.compact(n)
		k.round(n)
		backedUp := *k
		run(t, "", old.binary, "backup", "create", backups, "--target", n.API)
		c.stop(n, syscall.SIGKILL)
		c.verifyEveryTurn(n, k.rounds)
		copies := k.copies(n)

		c.start(n, current)
		c.awaitHealthy()
		k.check(n)
		k.checkCopies(n, copies)
		k.round(n)
		c.compact(n)
		k.check(n)
		c.stop(n, syscall.SIGTERM)
		c.verifyEveryTurn(n, k.rounds)

		n = c.restore(backups)
		backedUp.check(n)
		backedUp.round(n)
	})
}

// kiosk uses the app of testdata/kiosk.yaml in rounds. Each round sells a tent, refunds a part of every earlier sale
// and pins another item.
type kiosk struct {
	*cluster
	rounds int
}

const (
	kioskSecret = "whsec_compat"
	refundCents = 30
)

// newKiosk applies the app and runs its first round.
func newKiosk(c *cluster, n *fleet.Node) *kiosk {
	source, err := os.ReadFile("testdata/kiosk.yaml")
	must(c.t, err)
	c.retry(n, appService+"ApplyApp", object{"source": string(source)})
	c.retry(n, "granary.app.v1.SourceService/SetSourceSecrets",
		object{"app": "kiosk", "source": "stripe", "secrets": []string{kioskSecret}})
	k := &kiosk{cluster: c}
	k.round(n)
	return k
}

func (k *kiosk) round(n *fleet.Node) {
	k.t.Helper()
	k.deliver(n, k.rounds)
	pin := object{"key": fmt.Sprint("pin", k.rounds), "json": jsonText(object{"position": k.rounds + 1})}
	k.retry(n, appService+"EditList", object{"app": "kiosk", "list": "promoted", "add": []object{pin}})
	k.rounds++
	k.check(n)
}

// deliver sends the events of a round as one webhook, and returns the response.
func (k *kiosk) deliver(n *fleet.Node, round int) (response object) {
	k.t.Helper()
	at := checkoutTime(round)
	items := []object{
		{"type": "sold", "id": fmt.Sprint(round), "at": at, "card": "ada", "item": "tent", "cents": 1000 + round},
	}
	for sale := range round {
		items = append(items, object{"type": "refunded", "id": fmt.Sprint(sale, "-", round), "at": at,
			"sale": fmt.Sprint(sale), "cents": refundCents, "total": (round - sale) * refundCents})
	}
	testkit.SucceedsSoon(k.t, func() (err error) {
		response, err = k.post(n, kioskSecret, jsonText(items))
		return err
	})
	return response
}

// post signs a webhook as Stripe does.
func (k *kiosk) post(n *fleet.Node, secret, body string) (object, error) {
	now, mac := time.Now().Unix(), hmac.New(sha256.New, []byte(secret))
	mac.Write(fmt.Appendf(nil, "%d.%s", now, body))
	url := "http://" + n.API + "/apps/kiosk/sources/stripe"
	request, err := http.NewRequestWithContext(k.t.Context(), http.MethodPost, url, strings.NewReader(body))
	must(k.t, err)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Stripe-Signature", fmt.Sprintf("t=%d,v1=%x", now, mac.Sum(nil)))
	return readObject(httpClient.Do(request))
}

// check derives the expected answers from the number of rounds. It changes none of them.
func (k *kiosk) check(n *fleet.Node) {
	k.t.Helper()
	var items []any
	for round := range k.rounds {
		must(k.t, includesEach("redelivery", k.deliver(n, round), object{"duplicates": float64(1 + round)}))
		items = append(items, object{"key": fmt.Sprint("pin", round)})
	}
	_, err := k.post(n, "whsec_wrong", "{}")
	must(k.t, expect(strings.Contains(fmt.Sprint(err), "SIGNATURE_INVALID"), "with a wrong secret: %v", err))

	refunded := k.refunded()
	features := []string{"sales", "kept", "parts", "totals"}
	request := object{"app": "kiosk", "entity": "card", "keys": []string{"ada"}, "features": features}
	k.awaitResponse(n, appService+"GetFeatures", request, object{"rows": []any{intRow(k.rounds, 1, refunded, refunded)}})

	items = append(items, object{"key": "tent"})
	request = object{"app": "kiosk", "event": "home", "json": `{"card":"ada"}`, "fresh": true}
	k.awaitResponse(n, appService+"Rank", request, object{"ranking": object{"items": items}})
	k.checkTables(n)
}

func (k *kiosk) checkTables(n *fleet.Node) {
	k.t.Helper()
	var sales []any
	outcome := "approve" // only the first sale is small
	for sale := range k.rounds {
		sales = append(sales, object{"cents": float64(1000 + sale), "outcome": outcome, "card_sales": float64(sale)})
		outcome = "review"
	}
	got := k.rowsBy(current, n, "SELECT cents, outcome, card_sales FROM kiosk_sale_decisions ORDER BY cents")
	must(k.t, includesEach("sales", got, sales))
	got = k.rowsBy(current, n, "SELECT total(cents) AS cents FROM kiosk_refund")
	must(k.t, includesEach("refunds", got[0], object{"cents": float64(k.refunded())}))
}

func (k *kiosk) refunded() int { return refundCents * k.rounds * (k.rounds - 1) / 2 }

// checkCopies proves that queries use the columnar copies that the old release wrote at these times. A query silently
// falls back on the segment if it cannot read a copy, but the node then writes that copy again.
func (k *kiosk) checkCopies(n *fleet.Node, written map[string]time.Time) {
	k.t.Helper()
	k.compact(n) // finds the copies
	k.checkTables(n)
	k.compact(n) // waits for their repair
	for path, at := range written {
		must(k.t, expect(k.stat(path).ModTime().Equal(at), "the working tree has rejected %s", path))
		must(k.t, os.Truncate(path, 1))
	}

	k.checkTables(n)
	k.compact(n)
	for path := range written {
		must(k.t, expect(k.stat(path).Size() > 1, "no query has read %s", path))
	}
}

// copies returns the modification times of the columnar copies that have sales.
func (k *kiosk) copies(n *fleet.Node) map[string]time.Time {
	k.t.Helper()
	written := map[string]time.Time{}
	for _, path := range k.segmentsWith(n, "granary.entity/kiosk/card/ada") {
		written[path+".col"] = k.stat(path + ".col").ModTime()
	}
	must(k.t, expect(len(written) > 0, "no sale is sealed"))
	return written
}

func (k *kiosk) stat(path string) os.FileInfo {
	k.t.Helper()
	info, err := os.Stat(path)
	must(k.t, err)
	return info
}
