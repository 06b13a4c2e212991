//go:build sql && unix

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const duckApp = `
app: pay
events:
  payment:
    fields: {id: int, at: time, card: string, shop: int, cents: int}
    id: id
    time: at
  profile: {fields: {at: time, card: string, home: string}, time: at}
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [1h, 7d]}
      spend: {sum: payment.cents, over: 1d, where: cents > 0}
      mean: {avg: payment.cents, over: 30d}
      spread: {stddev: payment.cents, over: 7d}
      p90: {quantile: payment.cents, q: 0.9, over: 7d}
      shops: {distinct: payment.shop, over: 1d}
      idle: {since_last: payment}
      home: {last: profile.home}
  shop:
    key: shop
    features:
      cards: {distinct: payment.card, over: 7d}
      largest: {max: payment.cents}
derive:
  ratio: double(cents) / card.mean
`

// duckFeatures relies on distinct event times. A window is (t - over, t), without the event itself.
const duckFeatures = `
CREATE TABLE payment AS SELECT * FROM read_json('payment.json');
CREATE TABLE profile AS SELECT * FROM read_json('profile.json');
CREATE TABLE features AS SELECT id, p."at", count(*) OVER h1 AS card_tries_1h, count(*) OVER d7 AS card_tries_7d,
  coalesce(sum(cents) FILTER (cents > 0) OVER d1, 0) AS card_spend, avg(cents) OVER d30 AS card_mean,
  stddev_samp(cents) OVER d7 AS card_spread, quantile_cont(cents, 0.9) OVER d7 AS card_p90,
  count(DISTINCT shop) OVER d1 AS card_shops, (p."at" - lag(p."at") OVER c)::DOUBLE AS card_idle, home AS card_home,
  if(shop IS NULL, NULL, count(DISTINCT p.card) OVER s7) AS shop_cards,
  if(shop IS NULL, NULL, max(cents) OVER (s ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)) AS shop_largest,
  cents / nullif(avg(cents) OVER d30, 0) AS ratio
FROM payment p ASOF LEFT JOIN profile h ON p.card = h.card AND p."at" > h."at"
WINDOW c AS (PARTITION BY p.card ORDER BY p."at"), s AS (PARTITION BY shop ORDER BY p."at"),
  h1 AS (c RANGE BETWEEN 3599 PRECEDING AND 1 PRECEDING), d1 AS (c RANGE BETWEEN 86399 PRECEDING AND 1 PRECEDING),
  d7 AS (c RANGE BETWEEN 604799 PRECEDING AND 1 PRECEDING), s7 AS (s RANGE BETWEEN 604799 PRECEDING AND 1 PRECEDING),
  d30 AS (c RANGE BETWEEN 2591999 PRECEDING AND 1 PRECEDING);`

func TestSQLEqualsDuckDBOnAnApp(t *testing.T) {
	c, random := startSQLCluster(t, "--shards", "4"), rand.New(rand.NewPCG(55, 1))
	conn, err := client.Dial(c.address(0, 0))
	must(t, err)
	defer conn.Close()
	app := testapp.New(t, conn)
	app.Apply(duckApp)

	// The events span 60 days, at whole minutes, so that many fall exactly on the edge of a window.
	const start, minutes = 1561939200, 60 * 24 * 60
	events := map[string][]string{}
	for id, minute := range random.Perm(minutes)[:21_000] {
		at, card, shop := start+60*minute, random.IntN(60), fmt.Sprint(random.IntN(80))
		if id%21 == 0 {
			events["profile"] = append(events["profile"], fmt.Sprintf(`{"at":%d,"card":"c%d","home":"h%d"}`, at, card, id))
			continue
		} else if id%50 == 0 {
			shop = "null"
		}
		events["payment"] = append(events["payment"], fmt.Sprintf(`{"id":%d,"at":%d,"card":"c%d","shop":%s,"cents":%d}`,
			id, at, card, shop, random.IntN(10_000)-500))
	}
	for name, all := range events {
		must(t, os.WriteFile(filepath.Join(c.dir, name+".json"), []byte(strings.Join(all, "\n")), 0o600))
		for batch := range slices.Chunk(all, 500) {
			app.Send(name, batch...)
		}
	}
	c.duck(t, duckFeatures)

	const columns = `id, card_tries_1h, card_tries_7d, card_spend, card_mean, card_spread, card_p90, card_shops,
		card_idle, card_home, shop_cards, shop_largest, ratio`
	for _, file := range []string{"training.parquet", "training.csv"} {
		c.run("export", "pay_payment_features", "--to", file)
		expectRows(t, c.duck(t, "SELECT "+columns+` FROM '`+file+`' ORDER BY event_time`),
			c.duck(t, "SELECT "+columns+` FROM features ORDER BY "at"`))
	}
	c.run("storage", "compact", "--wait")
	c.run("export", "pay_payment_features", "--to", "lake/")
	const lake = "read_parquet('lake/*/*.parquet', hive_partitioning = true)"
	expectRows(t, c.duck(t, "SELECT day, "+columns+" FROM "+lake+" ORDER BY event_time"),
		c.duck(t, `SELECT DATE '1970-01-01' + ("at" // 86400)::int, `+columns+` FROM features ORDER BY "at"`))
	expectRows(t, c.duck(t, `SELECT typeof("at"), typeof(card), typeof(card_spend), typeof(card_mean), typeof(ratio)
		FROM 'training.parquet' LIMIT 1`), [][]string{{"TIMESTAMP WITH TIME ZONE", "VARCHAR", "BIGINT", "DOUBLE", "DOUBLE"}})
	expectRows(t, parseCSV(t, c.run("sql", "-o", "csv",
		"SELECT key, tries_7d, mean FROM pay_card WHERE _at = '2019-08-01' ORDER BY key")),
		c.duck(t, `SELECT card, count(*) FILTER ("at" > 1564617600 - 7 * 86400), avg(cents) FROM payment
			WHERE "at" BETWEEN 1564617601 - 30 * 86400 AND 1564617600 GROUP BY card ORDER BY card`))
}
