package sql_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
)

// grammar has the alternatives of each symbol, separated by " | ".
type grammar map[string]string

var symbol = regexp.MustCompile(`<[a-z]+>`)

func (g grammar) expand(random *rand.Rand, text string) string {
	return symbol.ReplaceAllStringFunc(text, func(name string) string {
		choices := strings.Split(g[strings.Trim(name, "<>")], " |")
		return g.expand(random, strings.TrimSpace(choices[random.IntN(len(choices))]))
	})
}

// The times surround the end of a week and month, on which Berlin's clocks change.
var groupedEvents = grammar{
	"day":   "2024-03-24 | 2024-03-30 | 2024-03-31 | 2024-03-31 | 2024-04-01 | 2024-04-02",
	"clock": "00:00:00 | 00:59:59 | 01:00:00 | 12:00:00.5 | 18:10:00 | 18:40:00 | 22:00:00 | 23:59:59.9997",
	"time":  `"<day>T<clock>Z"`,
	"cents": `0 | 5 | 100 | 100 | 101 | 250 | -40 | "100" | 7.0 | 1e2 | null | <large>`,
	"large": "9007199254740991 | 9007199254740993 | 9223372036854775807 | 3 | 4",
	"fee":   `0.5 | 0.25 | 1 | 100.125 | -2.5 | "1.5" | null`,
	"shop":  `"a" | "a" | "A" | " a" | "\u0061" | "b" | "" | 7 | "7" | null | "2024-03-31"`,
	"zip":   `"zip":"0742" | "zip":"1" | "zip":" ","to":{"zip":"0742"} | "to":{"zip":2} | "to":null`,
	"paid":  `<time> | <time> | null | "1960-01-01" | "2400-01-01"`,
	"rest": `"at":<time>,"paid":<paid>,"card":"c<card>","shop":<shop>,"cents":<cents>,"fee":<fee>,<zip>,` +
		`"web":<web>,"code":<code>,"items":[<card>]`,
	"card": "1 | 2 | 3 | 4 | 5 | 6 | 7",
	"web":  `true | false | "yes" | null`,
	"code": `"1" | "2.5" | "x" | 3 | null`,
}

// groupedStatements returns the grammar for a table of groupedApp.
func groupedStatements(decisions bool) grammar {
	g := grammar{
		"day": groupedEvents["day"], "clock": groupedEvents["clock"], "table": "pay_payment",
		"number": "cents | cents | fee | t.fee | code | item",
		"text":   `shop | "shop" | zip | card | code`,
		"flag":   "web",
		"time":   "event_time | event_time | at | paid | time",
		"any":    "<number> | <text> | <flag> | <time>",
		"op":     "= | != | < | <= | > | >= | IS | IS NOT",
		"n":      "0 | 1 | 100 | 100.0 | 0.5 | -40 | :n | 50 * 2 | '100' | NULL | abs(-5) | 9007199254740993",
		"s":      "'a' | 'b' | '' | '7' | 7 | 'c3' | :s | lower('A') | '0742' | 'a' COLLATE nocase | '2024-03-31T00:00Z'",
		"t": `'<day>' | '<day> <clock>' | '<day>T<clock>+02:00' | :t | datetime('<day>', '+1 hour') | '2024-04' |
			datetime('now', '-1 day') | '<day>' COLLATE binary | '<day> 12:00:00.5000001'`,
		"zone":     "'Europe/Berlin' | 'Asia/Kolkata' | 'America/New_York' | :zone",
		"unit":     "'hour' | 'day' | 'week' | 'month'",
		"modifier": "'weekday 0' | '-6 days' | 'weekday 1' | 'start of month' | 'start of day' | '+2 hours' | '+1 month'",
		"format":   "'%Y-%m' | '%Y-%W' | '%H' | '%w' | '%F %H:%M' | '%G-%V' | '%U'",
		"bucket": `date(<time>) | date(<time>, <modifier>) | date(<time>, <modifier>, <modifier>) |
			strftime(<format>, <time>) | strftime(<format>, <time>, <modifier>) | substr(<time>, 1, 7) |
			date_trunc(<unit>, <time>) | date_trunc(<unit>, <time>, <zone>) | date_part(<unit>, timezone(<zone>, <time>))`,
		"test": `<number> <op> <n> | <n> <op> <number> | <text> <op> <s> | <time> <op> <t> | <t> <op> <time> | <flag> |
			<flag> IS NOT 1 | <any> IS NULL | <any> NOTNULL | <number> BETWEEN <n> AND <n> | <time> BETWEEN <t> AND <t> |
			<text> IN (<s>, <s>) | <number> NOT IN (<n>, <n>) | <text> LIKE 'a%' | <number> > <number> | <number> IS TRUE |
			<bucket> <op> '<day>' | card IN ('c1', 'c2', 'c3', 'c4', 'c5', 'c6')`,
		"cond": "<test> | <test> | NOT (<test>) | <test> AND <test> | <test> OR <test>",
		"key": `<text> | <flag> | <bucket> | <bucket> | upper(coalesce(<text>, '')) | (<test>) | cents / 100 |
			CASE WHEN <cond> THEN 'x' ELSE <text> END COLLATE binary`,
		"value": `<number> | <number> | <flag> | <text> | (<test>) | CASE WHEN <cond> THEN <value> END | <number> / 4.0 |
			CASE <flag> WHEN 1 THEN <value> ELSE 2 END | iif(<cond>, <number>, 0) | coalesce(<number>, 1) | -fee |
			<number> * <flag> | 1.0 * <number> | <number> / 3 | fee + item | (<test>) * <number> | 8 / fee`,
		"call": `count(*) | count(<any>) | count(id) | count(<value>) | sum(<value>) | sum(<value>) | avg(<value>) |
			total(<value>) | min(<any>) | max(<any>) | max(iif(<cond>, <number>, NULL)) | count(DISTINCT <text>) |
			count_if(<cond>) | sum(DISTINCT item)`,
		"aggregate": "<call> | <call> | <call> FILTER (WHERE <cond>)",
		"from":      "FROM <table> t | FROM <table> AS t WHERE <cond>",
		"statement": `SELECT <aggregate>, <aggregate> <from> | SELECT <key>, <aggregate>, <aggregate> <from> GROUP BY 1 |
			SELECT <key> AS k, <key> AS l, <aggregate> <from> GROUP BY k, l HAVING count(*) > 1 ORDER BY l, k |
			SELECT <key> AS k, count(*) AS cents, sum(count(*)) OVER () <from> GROUP BY k ORDER BY cents DESC, k LIMIT 3 |
			WITH g AS (SELECT <key> AS k, count(*) <from> GROUP BY 1) SELECT sum("count(*)") FROM g WHERE k IS NOT <s> |
			SELECT (SELECT <aggregate> <from>), (SELECT <aggregate> <from>) |
			SELECT <aggregate> <from> UNION ALL SELECT <aggregate> <from>`,

		"plain": `<number> <op> <n> | <text> <op> <s> | <time> <op> <t> | <text> LIKE 'A%' | <text> GLOB 'c[12]' |
			<number> IN (<n>, <n>) | <text> IN (<s>, <s>) | <time> IN (<t>, <t>) | <test>`,
		"where":     "FROM <table> t WHERE <plain> | FROM <table> t WHERE <plain> AND <plain> | <from>",
		"direction": "ASC | DESC | DESC | ASC NULLS LAST | DESC NULLS FIRST",
		"order":     "<number> <direction>, _position | <time> <direction>, _position DESC",
		"limit":     "LIMIT 1 | LIMIT 3 | LIMIT 2 OFFSET 2 | LIMIT 1, 2 | LIMIT :n / 50 | LIMIT -1 OFFSET 3 | LIMIT '2'",
		"rows": `SELECT id, <any> <where> ORDER BY _position | SELECT *, _json <where> ORDER BY _position |
			SELECT id, <any> <where> ORDER BY <order> <limit> | SELECT * <where> ORDER BY <order> <limit> |
			SELECT _json <where> ORDER BY <order> <limit> | SELECT id, <any> <where> ORDER BY 2 <direction>, _position <limit> |
			SELECT id, <any> AS cents <where> ORDER BY cents <direction>, _position <limit> |
			SELECT *, fee AS cents <where> ORDER BY cents <direction>, _position <limit> |
			SELECT DISTINCT item <where> ORDER BY item <direction> LIMIT 3 |
			SELECT id, count(*) OVER () <where> ORDER BY <order> <limit> |
			SELECT 0 AS item UNION SELECT item <where> ORDER BY item <direction> LIMIT 3 |
			SELECT id FROM (SELECT id, <any> AS k <where> ORDER BY <order> LIMIT 5) WHERE k > <n> ORDER BY id |
			SELECT value, (SELECT id FROM <table> WHERE item > value ORDER BY item, id LIMIT 1) FROM generate_series(1, 7) |
			SELECT value, count(*) FROM generate_series(1, 7) CROSS JOIN <table> t WHERE item <op> value AND <plain>
				GROUP BY 1`,
	}
	if decisions {
		g["table"] = "pay_payment_decisions"
		g["number"] += " | card_tries | card_fees | score | holdout_weight | version"
		g["text"] += " | outcome | rule | matched | card_previous"
		g["s"] += " | 'decline' | 'large'"
		g["flag"] += " | stopped | _fraud | _fraud | _fraud_mature | busy"
		g["time"] += " | card_latest"
	}
	return g
}

func groupedEvent(random *rand.Rand, id int, extra string) string {
	return groupedEvents.expand(random, fmt.Sprintf(`{"id":%d,<rest>%s}`, id, extra))
}
