package app_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const copiedApp = `
app: a
edition: 2
events:
  sale:
    fields:
      id: string
      at: time
      card: string
      device: {type: string, from: [device, client.device]}
      till: int
      cents: int
      large: {type: bool, value: cents > 500}
    id: id
    time: at
  login: {fields: {at: time, card: string}, time: at}
labels: {fraud: {of: sale, otherwise: false, after: 1h}}
entities:
  card: {key: card, features: {n: {count: sale, over: 1h}, logins: {count: login}}}
  device: {key: device, features: {spent: {sum: sale.cents}, frauds: {count: fraud}}}
derive: {share: cents * 100 / device.spent}
decide: {sale: {entity: card, amount: cents, rules: [{name: busy, when: card.n > 3, then: review}]}}
`

var copiedQuestions = []string{
	"SELECT *, _json, _owner, _position FROM a_sale",
	"SELECT *, _json, _approximate, _incomplete FROM a_sale_decisions",
	"SELECT outcome, large, count(*), sum(cents), max(share) FROM a_sale_decisions GROUP BY 1, 2",
	"SELECT id, device_spent FROM a_sale_decisions WHERE device = '3'",
	"SELECT id FROM a_sale WHERE till = 2 AND device = '1'",
	"SELECT id FROM a_sale WHERE device IN ('2', '4') AND event_time >= '2023-11-15 01:00'",
	"SELECT count(*) FROM a_sale WHERE time < (SELECT max(time) FROM a_login)",
	"SELECT s.id, l.value FROM a_fraud_label l JOIN a_sale s USING (id)",
	"SELECT *, _fraud_time, _incomplete FROM a_sale_features",
	"SELECT id, share, fraud, _incomplete FROM a_sale_features WHERE at BETWEEN '2023-11-15' AND '2023-11-15 02:00'",
	"SELECT *, _incomplete FROM a_login_features",
}

// hidingStore can make the columnar copies unavailable, and counts their reads.
type hidingStore struct {
	archive.Store
	hidden atomic.Bool
	copies atomic.Int64
}

func (s *hidingStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if _, isCopy := layout.SegmentOf(name); isCopy && s.hidden.Load() {
		return nil, archive.ErrUnavailable
	} else if isCopy {
		s.copies.Add(1)
	}
	return s.Store.Get(ctx, name, offset, length)
}

// copied is a node with a shared archive, and a seeded source of events.
type copied struct {
	*testapp.Client
	t      *testing.T
	server *testnode.Server
	store  *hidingStore
	random *rand.Rand
	sales  int
}

func startCopied(t *testing.T) *copied {
	t.Parallel()
	c := &copied{t: t, store: &hidingStore{Store: archive.NewDir(vfs.NewMem(), "archive")},
		random: rand.New(rand.NewPCG(90, 1))}
	o := node.Options{Catalog: testapp.Catalog(), Shards: 2}
	o.Archive.Shared, o.Archive.SealBytes = c.store, 64<<10
	c.server = testnode.Serve(t, node.ProcessOptions{Options: o})
	c.Client = testapp.New(t, c.server.Conn)
	c.Apply(copiedApp)
	c.SampleNothing(c.server.Node().Router())
	return c
}

func (c *copied) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// spell writes a number in one of the forms that a string and an integer field read alike.
func (c *copied) spell(n int) string {
	forms := []string{`%d`, `"%d"`, `%d.0`, `" %d"`, `"\u003%d"`}
	return fmt.Sprintf(forms[max(0, c.random.IntN(20)-15)], n)
}

// send stores some sales, logins, and late labels of any earlier sale.
func (c *copied) send(history bool) {
	req := &appv1.SendEventsRequest{App: "a", Event: "sale", WaitAll: true, History: history}
	var logins, labels []string
	for i := range 60 {
		c.sales++
		at, card := 1_700_000_000+120*c.sales, c.random.IntN(8)
		device := []string{`"device":%s`, `"client":{"os":"x","device":%s}`, `"other":%s`}[c.random.IntN(3)]
		req.Events = append(req.Events, fmt.Sprintf(`{"id":"s%d","at":%d,"card":"c%d",`+device+`,"till":%s,"cents":%d}`,
			c.sales, at, card, c.spell(c.random.IntN(6)), c.spell(c.random.IntN(3)), c.random.IntN(1000)))
		req.FalseLabels = append(req.FalseLabels,
			&appv1.FalseLabel{Index: uint32(i), Name: "fraud", Time: timestamppb.New(time.Unix(int64(at+60), 0))})
		if i%6 == 0 {
			logins = append(logins, fmt.Sprintf(`{"at":%d,"card":"c%d"}`, at, card))
			labels = append(labels, fmt.Sprintf(`{"id":"s%d","at":%d,"value":%t}`, 1+c.random.IntN(c.sales), at, i%4 == 0))
		}
	}
	_, err := c.SendEvents(c.t.Context(), req)
	c.must(err)
	c.Send("login", logins...)
	c.Send("fraud_label", labels...)
}

// answers has those to all questions, and to backtests of a rule and of a new feature.
func (c *copied) answers() (all []string) {
	for _, statement := range copiedQuestions {
		rows := testapp.Query(c.t, c.server.Conn, statement)
		if len(rows) == 0 {
			c.t.Fatalf("%s has no rows", statement)
		}
		slices.Sort(rows)
		all = append(append(all, statement), rows...)
	}
	for _, edit := range []*strings.Replacer{
		strings.NewReplacer("n > 3", "n > 2 || share > 20"), strings.NewReplacer("over: 1h", "over: 2h"),
	} {
		res := mustBacktest(c.t, c.server.Conn, &appv1.BacktestAppRequest{Source: edit.Replace(copiedApp)})
		all = append(all, res.Report.String(), fmt.Sprint(res.Changed))
	}
	return all
}

func (c *copied) compare(step string) {
	c.t.Helper()
	c.store.hidden.Store(true)
	want := c.answers()
	c.store.hidden.Store(false)
	before := c.store.copies.Load()
	got := c.answers()
	if len(got) != len(want) || c.store.copies.Load() == before {
		c.t.Fatalf("%s: %d rows from %d reads of copies, want %d", step, len(got), c.store.copies.Load()-before, len(want))
	}
	for i := range want {
		if got[i] != want[i] {
			c.t.Fatalf("%s:\n got %s\nwant %s", step, got[i], want[i])
		}
	}
}

// objects returns the columnar copies. Each segment must have one, and each of them a segment.
func (c *copied) objects() (copies []string) {
	all, err := c.store.List(c.t.Context(), "")
	c.must(err)
	var want []string
	for _, o := range all {
		if _, ok := layout.Parse(o.Name); ok {
			want = append(want, layout.ColumnsOf(o.Name))
		} else if _, ok := layout.SegmentOf(o.Name); ok {
			copies = append(copies, o.Name)
		}
	}
	if len(want) == 0 || !slices.Equal(copies, want) {
		c.t.Fatalf("the archive has the copies %v, want %v", copies, want)
	}
	return copies
}

func TestAnswersAreEqualWithAndWithoutColumns(t *testing.T) {
	c := startCopied(t)
	c.send(true)
	c.send(true)
	c.send(false)
	testapp.Compact(t, c.server.Conn)
	before := c.objects()
	c.send(false)
	c.compare("partly sealed")

	_, err := appv1.NewRetractionServiceClient(c.server.Conn).RetractEvents(t.Context(),
		&appv1.RetractEventsRequest{App: "a", Event: "sale", Ids: []string{"s7", "s130"}})
	c.must(err)
	_, err = c.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: "card", Key: "c1"})
	c.must(err)
	_, err = c.server.Node().Split(t.Context(), 1)
	c.must(err)
	c.compare("retracted, deleted and split")

	testapp.Compact(t, c.server.Conn)
	c.compare("erased")
	after := c.objects()
	if !slices.ContainsFunc(before, func(name string) bool { return !slices.Contains(after, name) }) {
		t.Error("the erasure has replaced no copy")
	}
	if rows := testapp.Query(t, c.server.Conn, "SELECT id FROM a_sale WHERE _json LIKE '%\"c1\"%'"); len(rows) > 0 {
		t.Errorf("the erased card has the sales %v", rows)
	}
}

func TestMissingAndCorruptCopiesAreWrittenAgain(t *testing.T) {
	c := startCopied(t)
	c.send(true)
	c.send(false)
	testapp.Compact(t, c.server.Conn)
	c.must(c.store.Delete(t.Context(), c.objects()[0]))
	testapp.Compact(t, c.server.Conn) // it notices the loss without a reader
	want, intact := c.answers(), map[string][]byte{}
	for i, name := range c.objects() {
		data, err := archive.ReadAll(t.Context(), c.store, name)
		c.must(err)
		intact[name] = slices.Clone(data)
		if i%2 == 0 {
			c.must(c.store.Delete(t.Context(), name))
			continue
		}
		data[len(data)-1]++
		data[min(30, len(data)-1)]++
		c.must(archive.PutBytes(t.Context(), c.store, name, data))
	}
	if !slices.Equal(c.answers(), want) {
		t.Error("the answers have changed")
	}
	for name, data := range intact {
		testkit.Eventually(t, "a new "+name, func() bool {
			written, _ := archive.ReadAll(t.Context(), c.store, name)
			return slices.Equal(written, data)
		})
	}
}
