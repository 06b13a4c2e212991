package integration

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/loadtest/appload/bruteforce"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

const (
	// The conditions separate the series that keep all samples from those that summarize old ones.
	everyAggregate = `{
    all: {count: payment}, recent: {count: payment, over: 1h}, spent: {sum: payment.cents, over: 1h},
    usual: {avg: payment.cents}, spread: {stddev: payment.cents}, least: {min: payment.cents, over: 2h},
    most: {max: payment.cents}, middle: {quantile: payment.cents, q: 0.5, over: 2h},
    amounts: {distinct: payment.cents, where: cents > 0}, often: {top: payment.cents, n: 2, where: cents > 0},
    latest: {last: payment.cents, n: 3}, earliest: {first: payment.cents},
    age: {since_first: payment}, idle: {since_last: payment}, frauds: {count: fraud}}`
	mistakesSource = `
app: pay
events: {payment: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}}
labels: {fraud: {of: payment}}
decide: {payment: {entity: card, rules: [{name: limit, when: card.recent > 12, then: review}]}}
entities:
  card: {key: card, features: ` + everyAggregate + `}
  shop: {key: shop, features: ` + everyAggregate + `}`
	mistakeKeys = 4
)

// modelPayment is a payment as the test expects it to count.
type modelPayment struct {
	id               string
	keys             map[string]string // by entity
	at, cents        int64
	fraud, retracted bool
	// labelled says that a label was sent, even if that is retracted.
	labelled bool
}

// mistakes sends random payments to a cluster, and takes some back.
type mistakes struct {
	*cluster
	random *rand.Rand
	// clock is the latest event time, in seconds.
	clock int64
	sent  []*modelPayment
}

func (m *mistakes) newPayments(n int) (payments []*modelPayment) {
	key := func() string { return fmt.Sprint(m.random.IntN(mistakeKeys)) }
	for range n {
		m.clock += 1 + m.random.Int64N(300)
		payments = append(payments, &modelPayment{id: fmt.Sprint(m.clock), at: m.clock, cents: 1 + m.random.Int64N(30),
			keys: map[string]string{"card": key(), "shop": key()}})
	}
	m.random.Shuffle(n, func(i, j int) { payments[i], payments[j] = payments[j], payments[i] })
	return payments
}

// deliver multiplies the amounts by a factor. Without an import's id, the payments are live.
func (m *mistakes) deliver(importID string, factor int64, payments ...*modelPayment) {
	req := &appv1.SendEventsRequest{Event: "payment", ImportId: importID, History: importID != ""}
	for _, p := range payments {
		req.Events = append(req.Events, fmt.Sprintf(`{"id":%q,"at":%d,"card":%q,"shop":%q,"cents":%d}`,
			p.id, p.at, p.keys["card"], p.keys["shop"], factor*p.cents))
	}
	m.submit(req)
}

func (m *mistakes) report(importID string, p *modelPayment) {
	m.submit(&appv1.SendEventsRequest{Event: "fraud_label", ImportId: importID,
		Events: []string{fmt.Sprintf(`{"id":%q,"at":%d}`, p.id, p.at)}})
}

func (m *mistakes) submit(req *appv1.SendEventsRequest) {
	req.App, req.WaitAll = "pay", true
	m.Retry(codes.OK, func() error { return errorOf(m.Apps().SendEvents(m.T.Context(), req)) })
}

func (m *mistakes) retract(event, id string) {
	req := &appv1.RetractEventsRequest{App: "pay", Event: event, Ids: []string{id}}
	m.Retry(codes.OK, func() error {
		return errorOf(appv1.NewRetractionServiceClient(m.Conn).RetractEvents(m.T.Context(), req))
	})
}

// undoPage returns the next page token.
func (m *mistakes) undoPage(importID, token string) (next string) {
	req := &appv1.UndoImportRequest{App: "pay", ImportId: importID, PageToken: token}
	m.Retry(codes.OK, func() error {
		res, err := appv1.NewRetractionServiceClient(m.Conn).UndoImport(m.T.Context(), req)
		next = res.GetNextPageToken()
		return err
	})
	return next
}

// mix takes random steps. Any earlier payment may come again, also a retracted one.
func (m *mistakes) mix(steps int) {
	pick := func() *modelPayment { return m.sent[m.random.IntN(len(m.sent))] }
	for range steps {
		payments := m.newPayments(3)
		m.sent = append(m.sent, payments...)
		m.deliver("", 1, append(payments, pick(), pick())...)
		p := pick()
		if m.random.IntN(2) == 0 {
			m.retract("payment", p.id)
			p.retracted = true
			m.deliver("", 1, p)
		} else if !p.labelled {
			m.report("", p)
			p.fraud, p.labelled = true, true
		}
	}
}

// retractFrauds retracts the label of one fraud, and another fraud itself.
func (m *mistakes) retractFrauds() {
	frauds := slices.DeleteFunc(slices.Clone(m.sent), func(p *modelPayment) bool { return !p.fraud || p.retracted })
	m.retract("fraud_label", frauds[0].id)
	m.retract("payment", frauds[1].id)
	frauds[0].fraud, frauds[1].retracted = false, true
}

func (m *mistakes) failOver() {
	leader := m.leader(1)
	m.kill(leader)
	conn, err := testclient.Dial(m.procs[(leader+1)%3].Addr())
	m.Must(err)
	m.T.Cleanup(func() { _ = conn.Close() })
	m.Conn = conn
}

func (m *mistakes) samples(entity, key string, f *appv1.Feature) (samples []bruteforce.Sample) {
	for _, p := range m.sent {
		if p.keys[entity] == key && !p.retracted && (p.fraud || f.Name != "frauds") {
			samples = append(samples, bruteforce.Sample{Earliest: p.at * 1e6, Latest: p.at * 1e6, Value: p.cents})
		}
	}
	return samples
}

func (m *mistakes) checkKey(when string, entity *appv1.EntitySpec, key string, at int64) {
	var res *appv1.GetFeaturesResponse
	m.Retry(codes.OK, func() (err error) {
		res, err = m.Apps().GetFeatures(m.T.Context(), &appv1.GetFeaturesRequest{App: "pay", Entity: entity.Name,
			Keys: []string{key}, At: timestamppb.New(time.Unix(at, 0))})
		return err
	})
	row := res.Rows[0]
	for i, f := range entity.Features {
		err := bruteforce.Check(f, m.samples(entity.Name, key, f), at*1e6, plan.FromProto(row.Values[i]))
		if err != nil || len(row.Incomplete) > 0 {
			m.T.Fatalf("%s: %s.%s of %s at %d: %v; incomplete: %v", when, entity.Name, f.Name, key, at, err, row.Incomplete)
		}
	}
}

// check compares the features now and at a past time, and the rows of the training set.
func (m *mistakes) check(when string) {
	file, err := spec.Parse(mistakesSource)
	m.Must(err)
	for _, entity := range file.Entities {
		for key := range mistakeKeys {
			m.checkKey(when, entity, fmt.Sprint(key), m.clock)
			m.checkKey(when, entity, fmt.Sprint(key), m.sent[m.random.IntN(len(m.sent))].at)
		}
	}
	var want []string
	for _, p := range m.sent {
		if !p.retracted {
			want = append(want, fmt.Sprintf("%s/%d/%t", p.id, p.cents, p.fraud))
		}
	}
	slices.Sort(want)
	// Only the wrong import has amounts from 100 on.
	got := m.SelectTexts("SELECT concat_ws('/', id, cents, iif(fraud, 'true', 'false')) FROM pay_payment_features " +
		"WHERE ifnull(card_most, 0) < 100 AND ifnull(shop_most, 0) < 100 ORDER BY 1")
	m.Expect(fmt.Sprint(when, got), fmt.Sprint(when, want))
}

func TestFeaturesEqualBruteForceAfterMistakes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const seed = 1
		c := newCluster(t, 3, func(o *node.ProcessOptions) { o.Archive.SealAge = 100 * time.Millisecond })
		m := &mistakes{cluster: c, random: rand.New(rand.NewPCG(seed, 1)), clock: 1_700_000_000}
		m.ApplySource("pay", mistakesSource)
		m.mix(12)
		m.check("before the import")

		file := m.newPayments(40)
		m.deliver("wrong", 100, file...)
		m.deliver("wrong", 1, m.sent[:5]...) // duplicates do not become part of an import
		m.report("wrong", file[0])
		m.report("wrong", m.sent[0])
		m.report("", file[1]) // this label outlasts the undo
		file[1].fraud, file[1].labelled = true, true
		m.mix(6)
		m.awaitTruncated()
		m.pass(3 * oneDay)
		m.clock += 3 * 24 * 3600
		m.mix(6)

		token := m.undoPage("wrong", "")
		m.failOver()
		for token != "" {
			token = m.undoPage("wrong", token)
		}
		m.retractFrauds()
		m.check("after the undo")

		m.deliver("right", 1, file...)
		m.sent = append(m.sent, file...)
		m.mix(8)
		m.check("after the second import")
	})
}
