package review_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/serve/reviews"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	pb "github.com/granary-dev/granary/proto/granary/review/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const (
	open, fraudulent, genuine = pb.State_STATE_OPEN, pb.State_STATE_FRAUD, pb.State_STATE_GENUINE
	failed, dismissed         = pb.State_STATE_FAILED, pb.State_STATE_DISMISSED

	unlabelled = `
app: pay
events:
  payment: {fields: {id: string, at: time, card: string, device: string, cents: int}, id: id, time: at}
  chargeback: {fields: {payment: string}}
entities:
  card: {key: card, features: {tries: {count: payment}}}
  device: {key: device, features: {tries: {count: payment}}}
decide:
  payment:
    entity: card
    rules:
      - {name: huge, when: cents >= 1000, then: decline}
      - {name: large, when: cents >= 100, then: review}
      - {name: tiny, when: cents == 1, then: approve}
`
	labelled = unlabelled + "labels: {refund: {of: payment}, fraud: {of: payment, by: chargeback.payment}}"
)

type desk struct {
	*testapp.Client
	pb.ReviewServiceClient
	conn *grpc.ClientConn
}

func start(t *testing.T) desk {
	t.Parallel()
	catalog := testapp.Catalog(account.Kind.MustDefine(), merchant.Kind.MustDefine())
	s := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: catalog, Shards: 4}})
	return desk{testapp.New(t, s.Conn), pb.NewReviewServiceClient(s.Conn), s.Conn}
}

func (d desk) must(_ any, err error) {
	d.T.Helper()
	if err != nil {
		d.T.Fatal(err)
	}
}

func payment(id string, second int, card, device string, cents int) string {
	return fmt.Sprintf(`{"id":%q,"at":%d,"card":%q,"device":%q,"cents":%d}`, id, 1e9+second, card, device, cents)
}

func (d desk) list(filter *pb.ListCasesRequest) (cases []*pb.Case) {
	d.T.Helper()
	for req, more := proto.CloneOf(filter), true; more; more = req.PageToken != "" {
		res, err := d.ListCases(d.T.Context(), req)
		d.must(res, err)
		if req.PageSize != 0 && len(res.Cases) > int(req.PageSize) {
			d.T.Fatalf("a page has %d cases", len(res.Cases))
		}
		cases, req.PageToken = append(cases, res.Cases...), res.NextPageToken
	}
	return cases
}

// await waits for the queue to list "ID:STATE:REVIEWER ...", also under the filter of each state.
func (d desk) await(want string) (all []*pb.Case) {
	d.T.Helper()
	testkit.SucceedsSoon(d.T, func() error {
		var got []string
		all = d.list(&pb.ListCasesRequest{})
		for _, c := range all {
			got = append(got, strings.TrimSuffix(c.Id+":"+strings.ToLower(c.State.String()[6:])+":"+c.Reviewer, ":"))
		}
		filtered := 0
		for _, state := range []pb.State{open, fraudulent, genuine, failed, dismissed} {
			filtered += len(d.list(&pb.ListCasesRequest{State: state}))
		}
		if strings.Join(got, " ") != want || filtered != len(all) {
			return fmt.Errorf("the queue has %v, and %d by state; want %s", got, filtered, want)
		}
		return nil
	})
	return all
}

func (d desk) mark(c *pb.Case, state pb.State) {
	d.T.Helper()
	d.must(d.MarkCase(d.T.Context(), &pb.MarkCaseRequest{Name: c.Name, State: state}))
}

func (d desk) get(c *pb.Case) *pb.GetCaseResponse {
	d.T.Helper()
	res, err := d.GetCase(d.T.Context(), &pb.GetCaseRequest{Name: c.Name})
	d.must(res, err)
	return res
}

func (d desk) awaitLabels(id, want string) {
	d.T.Helper()
	testkit.SucceedsSoon(d.T, func() error {
		res, err := d.ExplainDecision(d.T.Context(), &appv1.ExplainDecisionRequest{App: "pay", Id: id})
		got := ""
		for _, l := range res.GetLabels() {
			got += fmt.Sprint(l.Name, "=", l.Value)
		}
		if err == nil && got != want {
			err = fmt.Errorf("%s has the labels %q, want %q", id, got, want)
		}
		return err
	})
}

func TestMarksAndLabelsOfAnApp(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("chargeback", `{"payment":"early"}`)
	d.Send("payment", payment("approved", 1, "ada", "x", 5), payment("by rule", 2, "ada", "x", 1),
		payment("a", 5, "ada", "x", 100), payment("b", 4, "bob", "x", 1000), payment("early", 3, "eve", "y", 100))
	d.must(d.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "pay", Event: "payment", History: true, WaitAll: true,
		Events: []string{payment("history", 9, "ada", "x", 1000)}}))
	cases := d.await("a:open b:open early:fraud")

	res := d.get(cases[1])
	got := fmt.Sprint(res.Case.Source, res.Case.Entities[0].Key, res.Case.Entities[1].Key, res.Reasons, res.Label,
		testapp.FeaturesOf(res.Decision)["card.tries"])
	if got != "app/paybobx[cents >= 1000]fraud0" || res.Json != payment("b", 4, "bob", "x", 1000) {
		t.Errorf("got %s from %v", got, res)
	}

	d.mark(cases[0], fraudulent)
	d.awaitLabels("a", "fraud=true")
	d.mark(cases[0], genuine)
	d.awaitLabels("a", "fraud=false")
	d.Send("refund_label", `{"id":"b"}`)
	d.await("a:genuine:anonymous b:open early:fraud")

	d.Send("fraud_label", `{"id":"a","at":1000000100}`, `{"id":"b","value":false}`) // the first is older than the mark
	d.await("a:open b:genuine early:fraud")
	d.Send("chargeback", `{"payment":"a"}`)
	d.Send("fraud_label", fmt.Sprintf(`{"id":"b","at":%d}`, time.Now().Unix()+200))
	d.await("a:fraud b:fraud early:fraud")
	d.mark(cases[1], genuine) // overrides the label from the future
	d.awaitLabels("b", "refund=truefraud=false")
	d.await("a:fraud b:genuine:anonymous early:fraud")
}

func TestAppWithoutLabels(t *testing.T) {
	d := start(t)
	d.Apply(unlabelled)
	d.Send("payment", payment("a", 2, "ada", "x", 100), payment("b", 1, "ada", "x", 100))
	c := d.await("a:open b:open")[0]
	d.mark(c, fraudulent)
	if res := d.get(c); res.Label != "" || res.Case.MarkTime == nil {
		t.Errorf("got %v", res)
	}
	d.Apply(labelled)
	d.AwaitBackfill()
	d.Send("chargeback", `{"payment":"b"}`)
	d.await("a:fraud:anonymous b:fraud")
}

func TestReviewAsTheDefaultOutcome(t *testing.T) {
	d := start(t)
	d.Apply(strings.Replace(labelled, "    rules:", "    otherwise: review\n    rules:", 1))
	d.Send("payment", payment("approved", 3, "ada", "x", 1), payment("default", 2, "ada", "x", 5),
		payment("by rule", 1, "ada", "x", 100))
	d.await("default:open by rule:open")
}

func TestCaseNamesAnOldGeneration(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.Apply(strings.Replace(labelled, "key: card", "key: id", 1))
	testkit.SucceedsSoon(t, func() error {
		entities := d.await("a:open")[0].Entities
		if entities[0].Name != "card@0" || entities[1].Name != "device" {
			return fmt.Errorf("the case has the entities %v", entities)
		}
		return nil
	})
}

func TestMarkOfAnIntegerID(t *testing.T) {
	d := start(t)
	d.Apply(strings.Replace(labelled, "id: string", "id: int", 1))
	d.Send("payment", `{"id":9007199254740993,"at":1000000000,"card":"ada","cents":100}`)
	d.mark(d.await("9007199254740993:open")[0], fraudulent)
	d.awaitLabels("9007199254740993", "fraud=true")
}

func TestRepeatedIDHasItsOwnCase(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.Send("refund_label", `{"id":"a"}`)
	d.Send("payment", payment("a", 2, "bob", "x", 100), payment("a", 1, "ada", "x", 100))
	d.mark(d.await("a:open a:open")[0], fraudulent)
	d.await("a:fraud:anonymous a:open")
	d.awaitLabels("a", "refund=true")

	for _, step := range [][3]string{{"device", "x", "a:fraud:anonymous a:open"}, {"card", "ada", "a:fraud:anonymous"},
		{"card", "bob", ""}} {
		d.must(d.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: step[0], Key: step[1]}))
		d.await(step[2])
	}
}

func TestCasesStayWithoutAnErasedKey(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a", 3, "ada", "stolen-phone", 100), payment("b", 2, "bob", "stolen-phone", 100),
		payment("c", 1, "bob", "laptop", 100))
	d.mark(d.await("a:open b:open c:open")[1], genuine)
	d.must(d.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "device", Key: "stolen-phone"}))
	cases := d.await("a:open b:genuine:anonymous c:open")
	for i, kept := range []string{"ada", "bob", "laptop"} {
		shown := fmt.Sprint(cases[i], d.get(cases[i]))
		if strings.Contains(shown, "stolen-phone") || !strings.Contains(shown, kept) {
			t.Errorf("want %s and not the erased device in %s", kept, shown)
		}
	}
	if found := d.list(&pb.ListCasesRequest{Key: "stolen-phone"}); len(found) > 0 {
		t.Errorf("the erased key finds %v", found)
	}
	d.mark(cases[0], fraudulent)
	d.await("a:fraud:anonymous b:genuine:anonymous c:open")
	d.awaitLabels("a", "fraud=true")
}

func TestFiltersAndPagesEqualAScan(t *testing.T) {
	d, random := start(t), rand.New(rand.NewPCG(5, 7))
	const each = 150
	for _, name := range []string{"pay", "payments"} {
		d.Apply(strings.Replace(unlabelled, "pay", name, 1))
		var events []string
		for i := range each {
			events = append(events, payment(fmt.Sprint(i), random.IntN(40), fmt.Sprint(random.IntN(30)),
				fmt.Sprint(random.IntN(30)), 100+random.IntN(1000)))
		}
		d.Send("payment", events...)
	}
	var all []*pb.Case
	testkit.Eventually(t, "every case", func() bool { all = d.list(&pb.ListCasesRequest{}); return len(all) == 2*each })
	if !slices.IsSortedFunc(all, func(a, b *pb.Case) int { return b.Time.AsTime().Compare(a.Time.AsTime()) }) {
		t.Error("the cases are not newest first")
	}
	for _, c := range all[:120] {
		if c.State = []pb.State{genuine, genuine, genuine, genuine, fraudulent, open}[random.IntN(6)]; c.State != open {
			d.mark(c, c.State)
		}
	}
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	for range 60 {
		f := &pb.ListCasesRequest{Source: pick("", "", "app/pay"), State: pb.State(random.IntN(4)),
			Rule: pick("", "", "huge", "large"), Outcome: pick("", "", "review"), Key: pick("", "", "7"),
			Entity: pick("", "device"), PageSize: uint32(2 + random.IntN(40))}
		var got, want []string
		for _, c := range all {
			card, device := c.Entities[0].Key, c.Entities[1].Key
			if (f.Source == "" || f.Source == c.Source) && (f.State == 0 || f.State == c.State) &&
				(f.Rule == "" || f.Rule == c.Rule) && (f.Outcome == "" || f.Outcome == c.Outcome) &&
				(f.Key == "" || f.Key == device || f.Entity == "" && (f.Key == card || f.Key == c.Id)) {
				want = append(want, c.Name)
			}
		}
		for _, c := range d.list(f) {
			got = append(got, c.Name)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%v lists %d cases, want %d, or their order differs", f, len(got), len(want))
		}
	}
}

func (d desk) ask(grain string, event, reply proto.Message, second int64) {
	d.T.Helper()
	d.must(client.Ask(d.T.Context(), d.conn, grain, event, reply, func(req *v1.AskRequest) {
		req.Event.Time = &timestamppb.Timestamp{Seconds: 1e9 + second}
	}))
}

func largeAmounts() *fraudv1.Policy {
	return &fraudv1.Policy{ReviewThreshold: new(1.0), DeclineThreshold: new(1.0), Rules: []*fraudv1.Rule{
		{Name: "large", When: "amount_cents >= 100", Outcome: accountv1.Outcome_OUTCOME_DECLINE},
	}}
}

func (d desk) declineLargeAmounts() {
	d.ask(fraud.PolicyGrain, largeAmounts(), &fraudv1.ActivePolicy{}, 0)
}

func (d desk) frauds(key string) uint64 {
	profile := &accountv1.ProfileReply{}
	d.must(client.Query(d.T.Context(), d.conn, "account/"+key, &accountv1.Profile{}, profile))
	return profile.FraudCount
}

func (d desk) deleteAccount(key string) {
	req := &v1.DeleteGrainRequest{Grain: "account/" + key}
	d.must(v1.NewRetentionServiceClient(d.conn).DeleteGrain(d.T.Context(), req))
}

func TestAccounts(t *testing.T) {
	d := start(t)
	d.declineLargeAmounts()
	authorize := func(key, id string, cents, second int64) {
		d.ask("account/"+key, &accountv1.Authorize{TransactionId: id, Merchant: "m", AmountCents: cents},
			&accountv1.Decision{}, second)
	}
	charge := func(id string, history bool, second int64) {
		d.ask("account/ada", &accountv1.Charged{TransactionId: id, Merchant: "m", AmountCents: 500, History: history}, nil,
			second)
	}
	authorize("ada", "approved", 5, 1)
	authorize("ada", "both", 500, 2)
	authorize("ada", "both", 500, 3)
	charge("both", false, 4)
	charge("history", true, 5)
	d.ask("account/ada", &accountv1.Labelled{TransactionId: "early", Merchant: "m", ChargedAtMicros: 1}, nil, 6)
	charge("early", false, 6)
	authorize("bob", "attempt", 700, 7)
	cases := d.await("attempt:open early:genuine both:open")

	for i, want := range []string{"Authorize 700", "Charged 500"} {
		res := d.get(cases[i])
		got := fmt.Sprint(res.Case.Event, " ", testapp.FeaturesOf(res.Decision)["amount_cents"])
		if got != want || res.Case.Outcome != "decline" || res.Case.Rule != "large" {
			t.Errorf("got %s from %v, want %s", got, res, want)
		}
	}
	if found := d.list(&pb.ListCasesRequest{Key: "bob", Rule: "large", Outcome: "decline"}); len(found) != 1 {
		t.Errorf("the filters find %v", found)
	}

	d.mark(cases[0], fraudulent)
	d.ask("account/ada", &accountv1.Labelled{TransactionId: "both", Fraud: true}, nil, 9)
	d.await("attempt:fraud:anonymous early:genuine both:fraud")
	d.mark(cases[2], genuine)
	d.await("attempt:fraud:anonymous early:genuine both:genuine:anonymous")
	if ada, bob := d.frauds("ada"), d.frauds("bob"); ada != 0 || bob != 1 {
		t.Errorf("the accounts have %d and %d frauds, want 0 and 1", ada, bob)
	}
	d.deleteAccount("ada")
	if left := d.list(&pb.ListCasesRequest{}); len(left) != 1 || left[0].Id != "attempt" {
		t.Errorf("the deletion has left %v", left)
	}
}

func TestCaseAndAccountOrderLabelsAlike(t *testing.T) {
	d := start(t)
	d.declineLargeAmounts()
	d.ask("account/ada", &accountv1.Charged{TransactionId: "a", Merchant: "m", AmountCents: 500}, nil, 1)
	d.await("a:open")
	for _, millis := range []int32{900, 500} {
		label := &accountv1.Labelled{TransactionId: "a", Fraud: millis == 500}
		d.must(client.Ask(t.Context(), d.conn, "account/ada", label, nil, func(req *v1.AskRequest) {
			req.Event.Time = &timestamppb.Timestamp{Seconds: 1e9 + 2, Nanos: millis * 1e6}
		}))
	}
	if d.await("a:genuine"); d.frauds("ada") != 0 {
		t.Error("the account has taken the older label")
	}
}

func TestCasesOfAMissingAccount(t *testing.T) {
	t.Parallel()
	catalog := testapp.Catalog(account.Kind.MustDefine(), merchant.Kind.MustDefine())
	n := testnode.Start(t, node.Options{Catalog: catalog, Shards: 2})
	s := apps.New(catalog, n.Router(), shardcall.SystemClock{}).Reviews
	ctx, c := t.Context(), s.Apps.Grains
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	count := func() int {
		cases, _, err := s.List(ctx, []string{reviews.Accounts}, &pb.ListCasesRequest{}, "", 10)
		must(nil, err)
		return len(cases)
	}
	must(nil, c.Ask(ctx, fraud.PolicyGrain, largeAmounts(), &fraudv1.ActivePolicy{}))
	for _, grain := range []string{"account/ada", "account/bob"} {
		attempt := &accountv1.Authorize{TransactionId: "a", Merchant: "m", AmountCents: 100}
		must(nil, c.Ask(ctx, grain, attempt, &accountv1.Decision{}))
	}
	testkit.Eventually(t, "both cases", func() bool { return count() == 2 })

	expire := func(kind string) {
		policies := retention.Policies{{Kind: kind, IdleTtl: durationpb.New(time.Microsecond)}}
		for shard := range uint64(2) {
			must(nil, s.Expire(ctx, shard+1, policies, time.Now().UnixMicro()))
		}
	}
	expire(app.CaseKind) // applies only to apps

	must(c.DeleteGrain(ctx, grains.Ref{Kind: "account", Key: "ada"})) // a deletion that has failed halfway
	if must(s.DeleteAccount(ctx, "ada")); count() != 1 {
		t.Errorf("%d cases are left, want 1", count())
	}
	testkit.Eventually(t, "the expiry", func() bool { expire("account"); return count() == 0 })
}

func TestCasesThatTheAccountHasForgotten(t *testing.T) {
	d := start(t)
	d.declineLargeAmounts()
	const n = review.PerAccount + 6
	for from := 0; from < n; from += n / 2 {
		req := &v1.PublishRequest{}
		for i := from; i < from+n/2; i++ {
			payload, err := proto.Marshal(&accountv1.Authorize{TransactionId: fmt.Sprint(i), Merchant: "m", AmountCents: 100})
			d.must(payload, err)
			req.Events = append(req.Events, &v1.Event{Grain: "account/bot", Type: "Authorize",
				Time: &timestamppb.Timestamp{Seconds: int64(1e9 + i)}, Payload: &v1.Event_Protobuf{Protobuf: payload}})
		}
		d.must(v1.NewEventServiceClient(d.conn).Publish(t.Context(), req))
	}
	var all []*pb.Case
	testkit.Eventually(t, "every case", func() bool { all = d.list(&pb.ListCasesRequest{}); return len(all) == n })
	if d.mark(all[n-1], fraudulent); d.get(all[n-1]).Case.State != fraudulent || d.frauds("bot") != 1 {
		t.Errorf("the oldest case is %v", d.get(all[n-1]))
	}
	res, err := v1.NewGrainServiceClient(d.conn).Get(t.Context(), &v1.GetRequest{Grain: "account/bot"})
	state := &accountv1.Account{}
	d.must(res, err)
	d.must(state, res.State.UnmarshalTo(state))
	if labels := state.Ledger.Disputes; len(labels) != 1 || !labels[0].Attempt {
		t.Errorf("a declined attempt counts against its merchant: %v", labels)
	}
	d.deleteAccount("bot")
	d.await("")
}

func TestInvalidRequests(t *testing.T) {
	d := start(t)
	errorOf := func(_ any, err error) error { return err }
	for want, err := range map[string]error{
		"account or app/NAME": errorOf(d.ListCases(t.Context(), &pb.ListCasesRequest{Source: "pay"})),
		"unknown app":         errorOf(d.ListCases(t.Context(), &pb.ListCasesRequest{Source: "app/pay"})),
		"not a state":         errorOf(d.ListCases(t.Context(), &pb.ListCasesRequest{State: 9})),
		"not an order":        errorOf(d.ListCases(t.Context(), &pb.ListCasesRequest{Order: 9})),
		"has 2001 characters": errorOf(d.MarkCase(t.Context(),
			&pb.MarkCaseRequest{State: genuine, Note: strings.Repeat("é", reviews.MaxNote+1)})),
		"does not match":      errorOf(d.ListCases(t.Context(), &pb.ListCasesRequest{PageToken: "x"})),
		`"" is not in`:        errorOf(d.GetCase(t.Context(), &pb.GetCaseRequest{})),
		`"a/b" is not in`:     errorOf(d.MarkCase(t.Context(), &pb.MarkCaseRequest{Name: "a/b", State: genuine})),
		"must be STATE_FRAUD": errorOf(d.MarkCase(t.Context(), &pb.MarkCaseRequest{Name: "a/b", State: open})),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
