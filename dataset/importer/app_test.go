package importer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const salesApp = `
app: shop
events:
  sale: {fields: {id: string, user: string, shop: string}, id: id}
entities:
  user: {key: user, features: {sales: {count: sale}}}
  shop: {key: shop, features: {sales: {count: sale}}}
`

// lossyConn lets a hook replace each response of a stream with an error.
type lossyConn struct {
	grpc.ClientConnInterface
	hook func() error
}

func (c lossyConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, d, method, options...)
	return lossyStream{stream, c.hook}, err
}

type lossyStream struct {
	grpc.ClientStream
	hook func() error
}

func (s lossyStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	return s.hook()
}

type appFixture struct {
	*testapp.Client
	conn  grpc.ClientConnInterface
	event string
	warn  func(string)
}

func startApp(t *testing.T) appFixture { return startWith(t, salesApp) }

func startWith(t *testing.T, source string) appFixture {
	t.Parallel()
	s := testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{Catalog: testapp.Catalog(importlog.Kind.MustDefine()), Shards: 2}})
	f := appFixture{testapp.New(t, s.Conn), s.Conn, "sale", func(string) {}}
	f.Apply(source)
	return f
}

// run imports a file. The hook, if any, is that of lossyConn.
func (f appFixture) run(ctx context.Context, file string, hook func() error) (Report, error) {
	f.T.Helper()
	r, err := f.GetApp(ctx, &appv1.GetAppRequest{App: f.App})
	schema := &dataset.AppSchema{Warn: func(string) {}}
	if err != nil || schema.Use(r.App, f.event) != nil {
		f.T.Fatal(err)
	}
	schema.Labels = dataset.LabelsOf(schema.Event())
	set, err := schema.Read(ctx, strings.NewReader(file), dataset.Options{})
	if err != nil {
		f.T.Fatal(err)
	}
	defer set.Close()
	in := AppEvents(set, r.App, schema, dataset.LabelProtocol{Delay: dataset.DefaultLabelDelay})
	return runOne(ctx, in, f.options(hook))
}

func (f appFixture) options(hook func() error) Options {
	o := Options{Conn: f.conn, Kind: "app/shop", IDWindow: time.Hour, RetryFor: time.Minute, Timeout: time.Minute,
		Reject: func(*tabular.RowError) error { return nil }, Progress: func(string, int, int) {}, Warn: f.warn}
	if hook != nil {
		o.Conn = lossyConn{f.conn, hook}
	}
	return o
}

// expect imports a file, and reads at once from an entity that does not own the events.
func (f appFixture) expect(file string, want Report, sales int) {
	f.T.Helper()
	got, err := f.run(f.T.Context(), file, nil)
	if stored := f.sales(); err != nil || got != want || stored != sales {
		f.T.Fatalf("%.60q: %+v, %v and %d sales; want %+v and %d", file, got, err, stored, want, sales)
	}
}

func (f appFixture) sales() int { return int(f.Features("shop", "s", time.Time{})["sales"].(int64)) }

// salesFile has many identical rows.
func salesFile(rows int) string {
	var b strings.Builder
	b.WriteString("user,shop\n")
	for i := range rows {
		fmt.Fprintf(&b, "u%d,s\n", i%50)
	}
	return b.String()
}

// failAt returns a hook that fails once.
func failAt(response int, err error) func() error {
	return func() error {
		if response--; response == 0 {
			return err
		}
		return nil
	}
}

func TestAppRowsCountOnce(t *testing.T) {
	f := startWith(t, strings.Replace(salesApp, "id: id}", "id: id, store: all}", 1))
	const file = "id,user,shop,note\n,u,s,1\n,u,s,1\na,u,s,1\na,u,s,1\n"
	f.expect(file, Report{Published: 3}, 3)
	f.expect(file, Report{AlreadyImported: 3}, 3)
	f.expect(file+",u,s,1\n", Report{Published: 1, AlreadyImported: 3}, 4)
	f.expect("id,user,shop,note\na,u,s,2\n", Report{Refused: 1}, 4)
	f.Send("sale", `{"id":"live","user":"u","shop":"s"}`)
	f.expect("id,user,shop,note\nlive,u,s,2\n", Report{Refused: 1}, 5)

	// The first run dies before it logs the outcome, and the next one types the column.
	const other = "user,shop,note\nv,s,1\nv,s,1\n"
	if _, err := f.run(t.Context(), other, failAt(1, errKilled)); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	f.Apply(strings.Replace(salesApp, "shop: string", "shop: string, note: int", 1))
	f.expect(other+"v,s,1\n", Report{Published: 1, AlreadyImported: 2}, 8)
	f.expect(file, Report{AlreadyImported: 3}, 8)
}

func TestAppImportSurvivesBrokenStreams(t *testing.T) {
	f := startApp(t)
	const rows = batchEvents + requestEvents + 5
	report, err := f.run(t.Context(), salesFile(rows), failAt(2, status.Error(codes.Unavailable, "failover")))
	if err != nil || report.Published+report.AlreadyImported != rows || f.sales() != rows {
		t.Errorf("%+v, %v and %d sales; want %d", report, err, f.sales(), rows)
	}
}

func TestInterruptedAppImportFinishesItsBatches(t *testing.T) {
	f := startApp(t)
	const started = (appBatchesAhead + 1) * batchEvents
	file := salesFile(started + 5)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	report, err := f.run(ctx, file, func() error { cancel(); return nil })
	if !errors.Is(err, context.Canceled) || report != (Report{Published: started}) {
		t.Fatalf("%+v, %v", report, err)
	}
	f.expect(file, Report{Published: 5, AlreadyImported: started}, started+5)
}

const labelledApp = `
app: shop
events:
  sale: {fields: {id: string, at: time, user: string, shop: string}, id: id, time: at}
  dispute: {fields: {sale: string}}
labels: {fraud: {of: sale, by: dispute.sale}}
entities:
  user: {key: user, features: {sales: {count: sale}}}
  shop: {key: shop, features: {sales: {count: sale}, frauds: {count: fraud}}}
decide: {sale: {otherwise: ship}}
`

func TestLabelsCountOnce(t *testing.T) {
	f := startApp(t)
	f.Apply(labelledApp)
	f.AwaitBackfill()
	expect := func(event, file string, want Report, frauds int64) {
		t.Helper()
		f.event = event
		got, err := f.run(t.Context(), file, nil)
		if stored := f.Features("shop", "s", time.Time{})["frauds"]; err != nil || got != want || stored != frauds {
			t.Fatalf("%q: %+v, %v and %v frauds; want %+v and %d", file, got, err, stored, want, frauds)
		}
	}
	// The label of c is not due for a week, so each run dates it differently.
	file := "id,at,user,shop,fraud\na,2020-01-01,u,s,1\nb,2020-02-01,u,s,0\n" +
		"c," + time.Now().UTC().Add(-time.Hour).Format(time.DateTime) + ",u,s,1\nd,2020-03-01,u,s,\ne,2020-03-01,u,s,\n"
	if _, err := f.run(t.Context(), file, failAt(4, errKilled)); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	expect("sale", file, Report{AlreadyImported: 8}, 2)
	corrected := Report{Published: 1, AlreadyImported: 7, Late: 1, LateFor: Imported{"sale", "."}}
	expect("sale", strings.Replace(file, "s,0", "s,1", 1), corrected, 3)
	expect("sale", file, corrected, 2)
	expect("dispute", "sale\nd\n", Report{Published: 1}, 3)
	expect("dispute", "sale\ne\n", Report{Published: 1}, 4)
	expect("dispute", "sale\nd\ne\n", Report{AlreadyImported: 2}, 4)
}
