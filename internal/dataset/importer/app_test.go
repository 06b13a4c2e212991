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

	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/tabular"
	"github.com/granary-dev/granary/internal/kinds/importlog"
	"github.com/granary-dev/granary/internal/testkit/testapp"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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
	conn grpc.ClientConnInterface
}

func startApp(t *testing.T) appFixture {
	t.Parallel()
	s := testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{Catalog: testapp.Catalog(importlog.Kind.MustDefine()), Shards: 2}})
	f := appFixture{testapp.New(t, s.Conn), s.Conn}
	f.Apply(salesApp)
	return f
}

// run imports a file. The hook, if any, is that of lossyConn.
func (f appFixture) run(ctx context.Context, file string, hook func() error) (Report, error) {
	f.T.Helper()
	r, err := f.GetApp(ctx, &appv1.GetAppRequest{App: f.App})
	schema := &dataset.AppSchema{Warn: func(string) {}}
	if err != nil || schema.Use(r.App, "sale") != nil {
		f.T.Fatal(err)
	}
	set, err := schema.Read(ctx, strings.NewReader(file), dataset.Options{})
	if err != nil {
		f.T.Fatal(err)
	}
	defer set.Close()
	o := Options{Conn: f.conn, Kind: "app/shop", IDWindow: time.Hour, RetryFor: time.Minute, Timeout: time.Minute,
		Reject: func(*tabular.RowError) error { return nil }, Progress: func(string, int, int) {}}
	if hook != nil {
		o.Conn = lossyConn{f.conn, hook}
	}
	return Run(ctx, AppEvents(set, r.App, "sale"), o)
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
	f := startApp(t)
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
