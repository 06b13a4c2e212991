package importer

import (
	"encoding/csv"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// nestedApp lists every value of each card's events.
const nestedApp = `
app: %s
edition: 2
events:
  pay:
    fields:
      id: string
      at: {type: time, from: meta.created}
      card: {type: string, from: source.card.number, required: true}
      cents: {type: int, from: [amount.cents, total]}
      fee: double
      promo: string
      sku: {type: string, from: items.0.sku}
      gift: {type: bool, from: meta.gift}
    id: id
    time: at
entities:
  card:
    key: card
    features:
      id: {last: pay.id, n: 100}
      at: {last: pay.at, n: 100}
      cents: {last: pay.cents, n: 100}
      fee: {last: pay.fee, n: 100}
      promo: {last: pay.promo, n: 100}
      sku: {last: pay.sku, n: 100}
      gift: {last: pay.gift, n: 100}
`

const generatedCards = 8

// payments are generated events in two formats, with the features that they must give.
type payments struct {
	*rand.Rand
	objects []string
	rows    [][]string
	// want has the values of each card and field, newest first.
	want map[string]map[string][]any
}

func (p *payments) pick(forms ...string) string { return forms[p.IntN(len(forms))] }

func (p *payments) text(value string) string {
	return strconv.Quote(p.pick("", "", " ", "\t") + value + p.pick("", "", "  "))
}

func (p *payments) number(digits string) string { return p.pick(digits, p.text(digits)) }

func (p *payments) integer(n int64) string {
	return p.pick(p.number(fmt.Sprint(n)), fmt.Sprint(n, ".0"))
}

func (p *payments) time(at time.Time) string {
	local := at.In(time.FixedZone("", 3600*(p.IntN(20)-9)))
	layout := p.pick(time.RFC3339Nano, "2006-01-02T15:04:05.000-0700", "2006-01-02 15:04:05.999-07")
	return p.pick(p.number(fmt.Sprint(at.UnixMilli())), fmt.Sprint(at.UnixMicro()), p.text(local.Format(layout)),
		p.text(at.Format("2006-01-02 15:04:05.000")))
}

// object takes names and values. It shuffles the members, and leaves out those whose value is "".
func (p *payments) object(pairs ...string) string {
	var members []string
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			members = append(members, strconv.Quote(pair[0])+p.pick(":", " : ")+pair[1])
		}
	}
	p.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return "{" + strings.Join(members, p.pick(",", ", ")) + "}"
}

func (p *payments) add(i int, at time.Time) {
	card := 11 + p.Int64N(generatedCards)
	features := p.want[fmt.Sprint(card)]
	present := func(field string, value any, form string) string {
		features[field] = slices.Insert(features[field], 0, value)
		return form
	}
	absent := func() string { return p.pick("", "null", `""`, `" "`) }
	optional := func(field string, value any, form string) string {
		if p.IntN(4) == 0 {
			return absent()
		}
		return present(field, value, form)
	}
	id, created := present("id", fmt.Sprint(i), p.number(fmt.Sprint(i))), present("at", at, p.time(at))
	amount, quarters, yes := p.Int64N(1e6)-1000, float64(p.IntN(4000))/4, p.IntN(2) == 0
	cents, total := optional("cents", amount, p.integer(amount)), absent()
	if p.IntN(2) == 0 {
		cents, total = total, cents
	}
	fee := optional("fee", quarters, p.number(fmt.Sprintf(p.pick("%g", "%.2f", "%.3f", "%e"), quarters)))
	word := p.pick("NULL", "NA", "007", "a, \"b\"", "größe", "x\ny")
	promo, sku := optional("promo", word, p.text(word)), optional("sku", fmt.Sprint(amount), p.number(fmt.Sprint(amount)))
	digit := map[bool]string{false: "0", true: "1"}[yes]
	gift, number := optional("gift", yes, p.number(p.pick(fmt.Sprint(yes), digit))), p.integer(card)

	p.objects = append(p.objects, p.object("id", id, "meta", p.object("created", created, "gift", gift),
		"source", p.object("card", p.object("number", number, "brand", `"visa"`)), "amount", p.object("cents", cents),
		"total", total, "fee", fee, "promo", promo, "items", "["+p.object("sku", sku)+`,{"sku":"second"}]`,
		"card", p.pick("", `"not the key"`)))
	row := []string{id, created, number, cents, total, fee, promo, sku, gift}
	for i, value := range row {
		if value == "null" || strings.HasPrefix(value, `"`) {
			row[i] = gjson.Parse(value).Str
		}
	}
	p.rows = append(p.rows, row)
}

func generatePayments(seed uint64, n int) *payments {
	p := &payments{Rand: rand.New(rand.NewPCG(seed, 0)), want: map[string]map[string][]any{}, rows: [][]string{
		{"id", "meta.created", "source_card_number", "amount.cents", "total", "fee", "promo", "sku", "Gift"}}}
	for card := range generatedCards {
		p.want[fmt.Sprint(11+card)] = map[string][]any{}
	}
	at := time.Date(2024, time.March, 1, 0, 0, 0, 0, time.UTC)
	for i := range n {
		at = at.Add(time.Duration(1+p.IntN(1e7)) * time.Millisecond)
		p.add(i, at)
	}
	return p
}

func (p *payments) check(c *testapp.Client) error {
	for card, want := range p.want {
		for field, got := range c.Features("card", card, time.Time{}) {
			if !reflect.DeepEqual(got, want[field]) {
				return fmt.Errorf("%s of card %s:\ngot  %v\nwant %v", field, card, got, want[field])
			}
		}
	}
	return nil
}

// inputs has a method for each way in which events reach an app.
type inputs struct {
	*payments
	*testapp.Client
	server *testnode.Server
}

func (in inputs) must(err error) {
	in.T.Helper()
	if err != nil {
		in.T.Fatal(err)
	}
}

func (in inputs) importFile(file string, o tabular.Options) {
	ctx := in.T.Context()
	r, err := in.GetApp(ctx, &appv1.GetAppRequest{App: in.App})
	in.must(err)
	schema := &dataset.AppSchema{Warn: func(text string) { in.T.Error("warning:", text) }}
	in.must(schema.Use(r.App, "pay"))
	set, err := schema.Read(ctx, strings.NewReader(file), dataset.Options{Options: o})
	in.must(err)
	defer set.Close()
	_, err = runOne(ctx, AppEvents(set, r.App, schema, dataset.LabelProtocol{}), Options{Conn: in.server.Conn,
		Kind: "app/" + in.App, IDWindow: time.Hour, RetryFor: time.Minute, Timeout: time.Minute,
		Reject: func(e *tabular.RowError) error { return e }, Progress: func(string, int, int) {}})
	in.must(err)
}

// jsonLines also checks that the imported objects are duplicates when they arrive live.
func (in inputs) jsonLines() {
	in.importFile(strings.Join(in.objects, "\n"), tabular.Options{})
	res := in.Send("pay", in.objects...)
	if len(res.Duplicates) != len(in.objects) {
		in.T.Errorf("%d of %d are duplicates, and %v conflicts", len(res.Duplicates), len(in.objects), res.Conflicts)
	}
}

func (in inputs) csv() {
	var file strings.Builder
	in.must(csv.NewWriter(&file).WriteAll(in.rows))
	in.importFile(file.String(), tabular.Options{Null: []string{""}}) // CSV cannot tell the text NULL from a null
}

func (in inputs) grpc() { in.Send("pay", in.objects...) }

func (in inputs) http() {
	req, err := http.NewRequestWithContext(in.T.Context(), http.MethodPost,
		"http://"+in.server.Addr()+"/apps/"+in.App+"/events/pay?wait=all", strings.NewReader(strings.Join(in.objects, "\n")))
	in.must(err)
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	in.must(err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		in.T.Fatalf("%s: %s, %v", res.Status, body, err)
	}
}

func (in inputs) topic() {
	ctx, topics := in.T.Context(), messagingv1.NewTopicServiceClient(in.server.Conn)
	_, err := topics.CreateTopic(ctx, &messagingv1.CreateTopicRequest{Topic: &messagingv1.Topic{Name: in.App}})
	in.must(err)
	sink := &messagingv1.Subscription_Kind{Kind: &messagingv1.KindSink{App: in.App, Type: "pay"}}
	_, err = messagingv1.NewSubscriptionServiceClient(in.server.Conn).CreateSubscription(ctx,
		&messagingv1.CreateSubscriptionRequest{Start: &messagingv1.Start{Beginning: true},
			Subscription: &messagingv1.Subscription{Name: in.App, Stream: in.App, Push: sink}})
	in.must(err)
	req := &messagingv1.PublishRequest{Topic: in.App}
	for _, object := range in.objects {
		req.Messages = append(req.Messages, &messagingv1.TopicMessage{Text: object})
	}
	_, err = topics.Publish(ctx, req)
	in.must(err)
}

func TestEveryInputGivesTheSameFeatures(t *testing.T) {
	t.Parallel()
	server := testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{Catalog: testapp.Catalog(importlog.Kind.MustDefine()), Shards: 2}})
	for seed := range uint64(2) {
		p := generatePayments(seed, 300)
		for name, send := range map[string]func(inputs){
			"jsonl": inputs.jsonLines, "csv": inputs.csv, "http": inputs.http, "grpc": inputs.grpc, "topic": inputs.topic,
		} {
			app := fmt.Sprintf("%s_seed_%d", name, seed)
			t.Run(app, func(t *testing.T) {
				c := testapp.New(t, server.Conn)
				c.Apply(fmt.Sprintf(nestedApp, app))
				send(inputs{p, c, server})
				testkit.SucceedsSoon(t, func() error { return p.check(c) })
			})
		}
	}
}
