package importer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// imports returns the app's imports in the order of their starts.
func (f appFixture) imports() (all []Import) {
	f.T.Helper()
	r, err := f.GetApp(f.T.Context(), &appv1.GetAppRequest{App: f.App})
	if err == nil {
		all, err = f.options(nil).List(f.T.Context(), AppDestination(r.App))
	}
	for n := 0; err == nil && n < len(all); n++ {
		all[n], err = f.options(nil).Read(f.T.Context(), all[n].Destination, all[n].ID)
	}
	if err != nil {
		f.T.Fatal(err)
	}
	slices.SortFunc(all, func(a, b Import) int { return int(a.Summary.StartedAtMicros - b.Summary.StartedAtMicros) })
	return all
}

func (f appFixture) undo(index, retracted, sales int) {
	f.T.Helper()
	got, err := f.options(nil).Undo(f.T.Context(), f.imports()[index])
	if stored := f.sales(); err != nil || got.Retracted != retracted || stored != sales {
		f.T.Fatalf("undo %d: %+v, %v and %d sales; want %d retracted and %d", index, got, err, stored, retracted, sales)
	}
}

// kill ends an import after its first request has been stored.
func (f appFixture) kill(file string) {
	f.T.Helper()
	_, err := f.run(f.T.Context(), file, failAt(1, errKilled))
	if !errors.Is(err, errKilled) {
		f.T.Fatal(err)
	}
}

const threeSales = "id,user,shop\n,u,s\n,u,s\na,v,s\n"

func TestUndoLeavesWhatOthersStored(t *testing.T) {
	f := startApp(t)
	f.Send("sale", `{"id":"live","user":"u","shop":"s"}`)
	const more = threeSales + "live,u,s\nb,u,s\n"
	f.expect(threeSales, counts(3, 0, 0), 4)
	f.expect(more, counts(1, 4, 0), 5)
	f.undo(1, 1, 4)
	f.expect(more, counts(1, 4, 0), 5)
	f.undo(1, 0, 5)
	f.undo(0, 3, 2)
	f.expect(more, counts(3, 2, 0), 5)
}

func TestUndoOfKilledImports(t *testing.T) {
	f := startApp(t)
	f.kill(threeSales)
	f.undo(0, 3, 0)

	// A resumed run shares the id.
	f.kill(threeSales)
	f.expect(threeSales, counts(0, 3, 0), 3)
	if n := len(f.imports()); n != 2 {
		t.Fatalf("%d imports", n)
	}
	f.undo(1, 3, 0)

	// Another file logs the killed run's rows as its own.
	f.kill(threeSales)
	f.expect(threeSales+"b,u,s", counts(1, 3, 0), 4)
	f.undo(2, 3, 1)
	f.expect(threeSales, counts(3, 0, 0), 4)
}

func TestUndoStopsARunningImport(t *testing.T) {
	f := startApp(t)
	o := f.options(nil)
	f.conn = faultyConn{f.conn, func() error {
		_, err := o.Undo(t.Context(), f.imports()[0])
		return err
	}}
	_, err := f.run(t.Context(), threeSales, nil)
	if !errors.Is(err, ErrPartlyUndone) {
		t.Fatal(err)
	}
}

// pageConn lets a hook change or fail each page of an undo that has retracted events.
type pageConn struct {
	grpc.ClientConnInterface
	hook func(*appv1.UndoImportResponse) error
}

func (c pageConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, options...)
	if page, ok := reply.(*appv1.UndoImportResponse); ok && page.Retracted > 0 {
		return c.hook(page)
	}
	return err
}

func TestRowsOfAnUnfinishedUndoAreRefused(t *testing.T) {
	for want, hook := range map[error]func(*appv1.UndoImportResponse) error{
		errKilled: func(*appv1.UndoImportResponse) error { return errKilled },
		ErrHistoryExpired: func(page *appv1.UndoImportResponse) error {
			page.Retracted, page.HistoryExpired = 0, true
			return nil
		},
	} {
		t.Run(want.Error(), func(t *testing.T) {
			f := startApp(t)
			const file = "id,user,shop\na,u,s\n"
			f.expect(file, counts(1, 0, 0), 1)
			o := f.options(nil)
			o.Conn = pageConn{f.conn, hook}
			_, undoErr := o.Undo(t.Context(), f.imports()[0])
			_, err := f.run(t.Context(), file, nil)
			if !errors.Is(undoErr, want) || !errors.Is(err, ErrPartlyUndone) {
				t.Fatalf("undo: %v; import: %v", undoErr, err)
			}
			f.undo(0, 0, 0)
			f.expect(file, counts(1, 0, 0), 1)
		})
	}
}

func TestExpiryOfOtherHistoryDoesNotStopAnUndo(t *testing.T) {
	f := startApp(t)
	f.expect(threeSales, counts(3, 0, 0), 3)
	f.expect(threeSales+"b,u,s", counts(1, 3, 0), 4)
	f.conn = pageConn{f.conn, func(page *appv1.UndoImportResponse) error {
		page.HistoryExpired = true
		return nil
	}}
	f.undo(1, 1, 3)
}

func TestUndoOfLabels(t *testing.T) {
	f := startWith(t, labelledApp)
	frauds := func(want int64) {
		t.Helper()
		if got := f.Features("shop", "s", time.Time{})["frauds"]; got != want {
			t.Fatalf("%v frauds; want %d", got, want)
		}
	}
	const sales = "id,at,user,shop,fraud\na,2020-01-01,u,s,1\nb,2020-02-01,u,s,0\nc,2020-03-01,u,s,\n"
	f.expect(sales, counts(5, 0, 0), 3)
	f.event = "fraud_label"
	for n := range 2 {
		f.expect("id,value\na,false\nb,true\nc,true\n", counts(3, 0, 0), 3)
		frauds(2)
		f.undo(1+n, 3, 3)
		frauds(1)
	}
	f.undo(0, 5, 0)
	frauds(0)
	f.event = "sale"
	f.expect(strings.Replace(sales, "s,0", "s,1", 1), counts(5, 0, 0), 3) // none is late for the undone decisions
	frauds(2)
}

// expiredConn reports that an undo has found none of its events.
type expiredConn struct{ grpc.ClientConnInterface }

func (c expiredConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, options...)
	if page, ok := reply.(*appv1.UndoImportResponse); ok {
		page.Retracted, page.AlreadyRetracted, page.HistoryExpired = 0, 0, true
	}
	return err
}

func TestRebuildFinishesAnUndoOfExpiredEvents(t *testing.T) {
	f := startApp(t)
	const file = "id,user,shop\na,u,s\n"
	f.expect(file, counts(1, 0, 0), 1)
	o := f.options(nil)
	o.Conn = expiredConn{f.conn}
	o.Rebuild = func(context.Context, string) error { return errKilled }
	_, undoErr := o.Undo(t.Context(), f.imports()[0])
	_, err := f.run(t.Context(), file, nil)
	if !errors.Is(undoErr, errKilled) || !errors.Is(err, ErrPartlyUndone) {
		t.Fatalf("undo: %v; import: %v", undoErr, err)
	}
	o.Rebuild = func(context.Context, string) error { return nil }
	_, err = o.Undo(t.Context(), f.imports()[0])
	if err != nil {
		t.Fatal(err)
	}
	f.expect(file, counts(1, 0, 0), 1)
}

func TestUndoRebuildsOnlyForExpiredEvents(t *testing.T) {
	f := startApp(t)
	f.expect(threeSales, counts(3, 0, 0), 3)
	o := f.options(nil)
	o.Rebuild = func(context.Context, string) error { return errKilled }
	_, err := o.Undo(t.Context(), f.imports()[0])
	if err != nil {
		t.Fatal(err)
	}
}
