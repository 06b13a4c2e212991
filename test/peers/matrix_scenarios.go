package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// defaultSize is the number of payments in the small input. The other inputs are shares of it.
const defaultSize = 10_000

func share(divisor int) func(int) int { return func(size int) int { return size / divisor } }

func fixed(n int) func(int) int { return func(int) int { return n } }

func lines(header string, n int, line func(i int) string) string {
	return header + strings.Join(generate(n, line), "\n") + "\n"
}

func generate(n int, text func(i int) string) []string {
	texts := make([]string, n)
	for i := range texts {
		texts[i] = text(i)
	}
	return texts
}

// importing returns the operation that pipes a share of the size, in lines, to a command that reports their number.
func importing(name string, divisor int, command, header string, line func(b *bench, i int) string) operation {
	return operation{name: name, unit: "row", count: share(divisor), calls: 1, setup: true, next: func(b *bench) call {
		input := lines(header, b.size/divisor, func(i int) string { return line(b, i) })
		return cliCall(input, strings.Fields(command)...).expect(b.size / divisor)
	}}
}

// popular returns one of n keys, of which the first are the most frequent.
func (b *bench) popular(prefix string, n int) string { return b.key(prefix, 1+b.random.IntN(n)) }

// pastTime returns the time of row i, with a second between rows.
func (b *bench) pastTime(i int) string {
	return time.Now().Add(time.Duration(i-b.size) * time.Second).UTC().Format(time.RFC3339)
}

var scenarios = []scenario{
	{name: "payments", app: labelledApp, postgres: true, operations: paymentOperations},
	{name: "signups", app: signupApp, operations: []operation{
		importing("list-replace", 2, "app list site blocked --from -", "", func(_ *bench, i int) string {
			return fmt.Sprint("domain", i)
		}),
		importing("open-cases", 10, "app send site signup", "", func(b *bench, i int) string { return b.signup(i) }),
		{name: "list-edit", calls: 1, next: func(b *bench) call { // it waits a second, until every node uses the row
			return listCall("site", "blocked", b.id("added")).expect(1)
		}},
		{name: "list-cases", calls: 20, next: func(*bench) call {
			return call{rpc: unary[reviewv1.ListCasesResponse](reviewv1.ReviewService_ListCases_FullMethodName,
				&reviewv1.ListCasesRequest{Source: "app/site", State: reviewv1.State_STATE_OPEN, PageSize: 20}),
			}.expect("(?s)(listed.*){20}")
		}},
		{name: "mark-case", calls: 100, next: func(b *bench) call {
			return markCall(&appv1.ExplainDecisionRequest{App: "site", Event: "signup", Id: b.key("s", b.size/10)})
		}},
		{name: "list-decide", calls: 100, next: func(b *bench) call {
			b.serial++
			return sendCall("site", "signup", b.signup(b.size+b.serial)).expect("listed")
		}},
		{name: "timers", unit: "timer", count: share(20), calls: 1, next: (*bench).fireTimers},
	}},
	{name: "store", app: storeApp, operations: []operation{
		importing("import-catalog", 10, "import app store catalog - --complete", "item,stock\n",
			func(b *bench, i int) string { return fmt.Sprint("item", i, ",", b.random.IntN(10)) }),
		importing("import-views", 5, "import app store view -", "visitor,item\n", func(b *bench, _ int) string {
			return b.key("visitor", b.size/40) + "," + b.popular("item", b.size/10)
		}),
		{name: "rank", calls: 50, next: func(b *bench) call {
			request := fmt.Sprintf(`{"id":%q,"visitor":%q,"limit":10}`, b.id("list"), b.key("visitor", b.size/40))
			return rankCall("store", "home", request).expect(`(?s)(item\d.*){10}`)
		}},
	}},
	{name: "kinds", operations: []operation{
		importing("import-ratings", 5, "import ratings -", "user,product,rating,time\n", func(b *bench, i int) string {
			return fmt.Sprintf("u%d,%s,%d,%s", i%(b.size/100), b.popular("film", b.size/100), 3+b.random.IntN(3), b.pastTime(i))
		}),
		importing("import-transactions", 5, "import transactions - --history", "id,account,merchant,amount,time\n",
			func(b *bench, i int) string {
				return fmt.Sprintf("t%d,%s,%s,%d.50,%s", i, b.key("a", b.size/50), b.key("m", shops), b.random.IntN(100),
					b.pastTime(i))
			}),
		{name: "user-rate", calls: 100, next: (*bench).rate},
		{name: "user-recommend", calls: 100, next: func(b *bench) call {
			return queryCall(b.key("user/u", b.size/100), &userv1.Recommend{IncludeSeen: true}, &userv1.Recommendations{}).
				expect(`film\d`)
		}},
		{name: "product-similar", calls: 100, next: func(b *bench) call {
			return queryCall(b.key("product/film", 5), &productv1.Similar{}, &productv1.SimilarProducts{}).expect(`film\d`)
		}},
		{name: "account-authorize", calls: 100, next: func(b *bench) call {
			event := &accountv1.Authorize{TransactionId: b.id("new"), Merchant: b.key("m", shops), AmountCents: 1250}
			return askCall(b.key("account/a", b.size/50), event, &accountv1.Decision{}).expect("OUTCOME_")
		}},
	}},
	{name: "actors", app: actorApp, scripts: map[string]string{"ledger.star": ledgerScript}, operations: []operation{
		{name: "fill-state", unit: "entry", count: share(20), calls: 1, setup: true, next: func(b *bench) call {
			return call{args: actorCall(ledger, "fill", fmt.Sprintf(`{"n":%d}`, b.size/20)).args}.expect(b.size / 20)
		}},
		{name: "call", calls: 100, next: func(b *bench) call {
			return actorCall(ledger, "add", fmt.Sprintf(`{"key":%q}`, b.key("k", b.size/20))).expect(b.size / 20)
		}},
		{name: "loop", unit: "entry", count: share(20), calls: 10, next: func(b *bench) call {
			return actorCall(ledger, "count", fmt.Sprintf(`{"n":%d}`, b.size/20)).expect(b.size / 10)
		}},
	}},
	{name: "topics", operations: []operation{
		{name: "fill", unit: "message", count: share(1), calls: 1, setup: true, before: (*bench).createTopic,
			next: func(b *bench) call {
				return cliCall(lines("", b.size, func(int) string { return b.key("k", b.size) + ":" + b.id("message") }),
					"topic", "publish", "orders", "--key-separator", ":").expect(b.size)
			}},
		{name: "publish", unit: "message", count: fixed(topicBatch), calls: 40, next: func(b *bench) call {
			return publishCall("orders", generate(topicBatch, func(int) string { return b.id("message") }))
		}},
		{name: "consume", unit: "message", count: fixed(topicBatch), calls: 10, next: func(*bench) call {
			return consumeCall("billing", topicBatch).expect(fmt.Sprintf("(?s)((message|bWVzc2Fn).*){%d}", topicBatch)) // base64
		}},
	}},
}

// rate gives a rating that no imported row has.
func (b *bench) rate() call {
	user, film := b.key("u", b.size/100), b.popular("film", b.size/100)
	applied := fmt.Sprintf("SELECT DISTINCT product FROM user_rated WHERE key = '%s' AND half_stars = 9", user)
	return askCall("user/"+user, &userv1.Rated{Product: film, HalfStars: 9}, nil).
		causes(sqlCall(applied).expect(film + `\b`))
}

const topicBatch = 50

func (b *bench) createTopic(ctx context.Context) error {
	err := b.node.cli(ctx, "topic", "create", "orders")
	if err != nil {
		return err
	}
	return b.node.cli(ctx, "subscription", "create", "billing", "--stream", "orders", "--from", "beginning")
}

const signupApp = `
app: site
events:
  signup: {fields: {id: string, user: string, domain: string}, id: id}
  invite: {fields: {user: string, team: string}}
  expired: {after: invite, wait: 1s, per: user, unless: signup}
entities:
  user: {key: user, features: {signups: {count: signup, over: 1d}}}
  team: {key: team, features: {expired: {count: expired}}}
lists:
  blocked: {type: string}
labels: {fraud: {of: signup, otherwise: false, after: 1h}}
decide:
  signup:
    rules: [{name: listed, when: domain in lists.blocked, then: review}]
`

func (b *bench) signup(i int) string {
	return fmt.Sprintf(`{"id":"s%d","user":%q,"domain":%q}`, i, b.key("u", b.size/10), b.key("domain", b.size/2))
}

// fireTimers starts timers, and waits until all have fired.
func (b *bench) fireTimers() call {
	team, n := b.id("team"), b.size/20
	invites := generate(n, func(int) string { return fmt.Sprintf(`{"user":%q,"team":%q}`, b.id("guest"), team) })
	read := featuresCall("site", "team", team).expect(n)
	return call{grpcOnly: func(ctx context.Context, conn grpc.ClientConnInterface) (_ any, err error) {
		for i := 0; err == nil && i < n; i += appBatch {
			_, err = sendCall("site", "invite", invites[i:min(i+appBatch, n)]...).rpc(ctx, conn)
		}
		if err != nil {
			return nil, err
		}
		return nil, b.awaitReply(ctx, read)
	}}
}

const storeApp = `
app: store
events:
  catalog: {fields: {item: string, stock: int}, replaces: true}
  view: {fields: {visitor: string, item: string}}
  home: {fields: {id: string, visitor: string}, id: id}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}}}
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      visitors: {distinct: view.visitor, over: 7d}
      also: {together: view.item, by: visitor, damped: true}
rank:
  home: {each: item, from: [{item.also: visitor.seen}, {current: item.visitors}], where: item.stock > 0}
`

var ledger = client.Actor{App: "bank", Type: "ledger", Key: "main"}

const actorApp = "{app: bank, actors: {ledger: {file: ledger.star, state: {entries: {}}}}}"

const ledgerScript = `
def fill(ctx, n):
    ctx.state["entries"] = {"k%d" % i: 0 for i in range(n)}
    return n

def add(ctx, key):
    ctx.state["entries"][key] += 1
    return len(ctx.state["entries"])

def count(ctx, n):
    squares, all = {}, []
    for i in range(n):
        squares[i] = i * i
        all.append(i)
    return len(squares) + len(all)
`
