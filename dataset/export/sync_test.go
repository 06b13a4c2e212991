package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/sqlvalue"
	"github.com/granary-dev/granary/persistence/archive"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// bucket is a store that fails after a number of changes, unless that is negative.
type bucket struct {
	archive.Store
	left int
}

func (b *bucket) String() string { return "s3://lake" }

func (b *bucket) change(name string, apply func() error) error {
	if strings.HasPrefix(name, lockName) {
		return apply()
	} else if b.left == 0 {
		return archive.ErrUnavailable
	}
	b.left--
	return apply()
}

func (b *bucket) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	return b.change(name, func() error { return b.Store.Put(ctx, name, r, size) })
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	return b.change(name, func() error { return b.Store.Delete(ctx, name) })
}

// fakeTable is a training set with the feature n.
type fakeTable struct {
	Sync
	t         *testing.T
	described *sqlv1.DescribeSyncResponse
	now       int64
	rows      map[string]map[string]*sqlv1.Value
	erased    map[string]int64
	onQuery   func()
	// clock is the SQL timestamp of now, and retracted has a retracted label by such a time.
	clock     string
	retracted map[string]*sqlv1.Row
}

func newFakeTable(t *testing.T) *fakeTable {
	const timestamp, number = sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP, sqlv1.ColumnType_COLUMN_TYPE_INTEGER
	f := &fakeTable{t: t, now: 2e15, rows: map[string]map[string]*sqlv1.Value{}, erased: map[string]int64{},
		onQuery: func() {}, clock: "2024-04-01 00:00:00", retracted: map[string]*sqlv1.Row{}}
	f.described = &sqlv1.DescribeSyncResponse{Table: "features:a/e", Created: 1, Version: 1, Columns: []*sqlv1.SyncColumn{
		{Name: "n", Type: number, Definition: 1},
		{Name: "event_time", Type: timestamp, Role: sqlv1.SyncRole_SYNC_ROLE_EVENT_TIME},
		{Name: "fraud", Type: number, TimeColumn: "_fraud_time"},
		{Name: "_fraud_time", Type: timestamp},
		{Name: "_incomplete", Type: sqlv1.ColumnType_COLUMN_TYPE_JSON, Role: sqlv1.SyncRole_SYNC_ROLE_INCOMPLETE},
		{Name: "id", Type: sqlv1.ColumnType_COLUMN_TYPE_TEXT, Role: sqlv1.SyncRole_SYNC_ROLE_ROW_ID},
	}}
	f.Sync = Sync{Store: &bucket{archive.NewDir(vfs.NewMem(), "lake"), -1}, Client: f, Query: f.query,
		Progress: func(string, int64) {}}
	f.ActiveSpec = func(context.Context, string) (*appv1.Spec, error) {
		declared, _, err := spec.CheckWith("{app: a, events: {e: {fields: {card: string}}}, "+
			"entities: {card: {key: card, features: {n: {count: e}}}}}", nil, nil)
		return declared, err
	}
	return f
}

func (f *fakeTable) DescribeSync(context.Context, *sqlv1.DescribeSyncRequest, ...grpc.CallOption,
) (*sqlv1.DescribeSyncResponse, error) {
	return proto.CloneOf(f.described), nil
}

func (f *fakeTable) FindRemovedRows(_ context.Context, req *sqlv1.FindRemovedRowsRequest, _ ...grpc.CallOption,
) (*sqlv1.FindRemovedRowsResponse, error) {
	remains := func(id string) bool {
		return max(f.erased[id], f.erased[ownerOf(id)]) < max(1, req.ErasedFrom, journalTime(id))
	}
	return &sqlv1.FindRemovedRowsResponse{Rows: slices.DeleteFunc(slices.Clone(req.Rows), remains)}, nil
}

func (f *fakeTable) query(_ context.Context, statement string, add func(*sqlv1.Row) error) error {
	if strings.Contains(statement, "'now'") {
		return add(&sqlv1.Row{Values: []*sqlv1.Value{text(f.clock)}})
	}
	if _, from, found := strings.Cut(statement, "time >= "); found {
		for at, row := range f.retracted {
			if at >= strings.Trim(from, "'") {
				must(f.t, add(row))
			}
		}
		return nil
	}
	f.onQuery()
	selected, _, _ := strings.Cut(strings.TrimPrefix(statement, "SELECT "), " FROM ")
	for _, values := range f.rows {
		row := &sqlv1.Row{}
		for name := range strings.SplitSeq(selected, ", ") {
			row.Values = append(row.Values, &sqlv1.Value{Kind: values[strings.Trim(name, `"`)].GetKind()})
		}
		must(f.t, add(row))
	}
	return nil
}

func march(day int) *sqlv1.Value { return text(fmt.Sprintf("2024-03-%02d 12:00:00.123456789", day)) }

func (f *fakeTable) add(day int, n int64) string {
	f.now++
	id := fmt.Sprint(f.now, "/1/card/a")
	f.rows[id] = map[string]*sqlv1.Value{"id": text(id), "event_time": march(day), "n": integer(n)}
	return id
}

func (f *fakeTable) erase(id string) {
	f.now++
	delete(f.rows, id)
	f.erased[id], f.described.LastErasure = f.now, f.now
}

func (f *fakeTable) expire(id string) {
	delete(f.rows, id)
	f.described.ExpiredThrough = map[string]int64{"": f.now}
}

// edit gives n a definition for which no row has a value.
func (f *fakeTable) edit(definition uint32) {
	f.described.Version++
	f.described.Columns[0].Definition = definition
	for _, row := range f.rows {
		delete(row, "n")
	}
}

func (f *fakeTable) sync() SyncReport {
	f.t.Helper()
	report, err := f.Run(f.t.Context())
	must(f.t, err)
	return report
}

func (f *fakeTable) refuses(want string) {
	f.t.Helper()
	_, err := f.Run(f.t.Context())
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Fatalf("got %v, want %s", err, want)
	}
}

// copied returns the values of some columns that are not NULL, for each row of the files.
func (f *fakeTable) copied(columns ...string) (rows []string) {
	objects, err := listDays(f.t.Context(), f.Store)
	must(f.t, err)
	for _, o := range objects {
		file, err := openStored(f.t.Context(), f.Store, o)
		must(f.t, err)
		must(f.t, file.each(columns, func(row *sqlv1.Row) error {
			var cells []string
			for i, v := range row.Values {
				if v.Kind != nil {
					cells = append(cells, fmt.Sprint(columns[i], "=", sqlvalue.Typed(&sqlv1.Column{}, v)))
				}
			}
			rows = append(rows, strings.Join(cells, " "))
			return nil
		}))
	}
	return rows
}

// expect syncs, and checks the number of written days and some columns.
func (f *fakeTable) expect(written int, columns, want string) {
	f.t.Helper()
	report := f.sync()
	if got := strings.Join(f.copied(strings.Fields(columns)...), ", "); got != want || report.Written != written {
		f.t.Fatalf("wrote %d days with %s, want %d with %s", report.Written, got, written, want)
	}
}

func TestSyncTellsExpiredRowsFromErasedOnes(t *testing.T) {
	f := newFakeTable(t)
	a, b, c, _ := f.add(1, 1), f.add(2, 2), f.add(2, 3), f.add(3, 4)
	f.expect(3, "n", "n=1, n=2, n=3, n=4")
	f.expire(a)
	f.expire(b)
	f.expect(0, "n", "n=1, n=2, n=3, n=4")
	f.described.ExpiredThrough = nil // the limit was raised
	f.erase(c)
	late := f.add(2, 5)
	f.expect(1, "n", "n=1, n=2, n=5, n=4")
	f.erase(a)
	f.expect(0, "n", "n=2, n=5, n=4")

	delete(f.rows, late)
	f.refuses("lacks 1 of the exported rows, from 2024-03-02 on")
	f.Force = true
	f.expect(1, "n", "n=2, n=4")
}

func TestSyncRemovesTheExpiredRowsOfAnErasedPerson(t *testing.T) {
	f := newFakeTable(t)
	declared, _, err := spec.CheckWith("{app: a, events: {e: {fields: {user: string}}}, "+
		"entities: {user: {key: user, features: {n: {count: e}}}}}", nil, nil)
	must(t, err)
	f.ActiveSpec = func(context.Context, string) (*appv1.Spec, error) { return declared, nil }
	version, err := plan.Compile(plan.Resolve(&entityv1.App{}, declared, 1).Version)
	must(t, err)
	f.described.Columns = append(f.described.Columns, &sqlv1.SyncColumn{Name: "user",
		Type: sqlv1.ColumnType_COLUMN_TYPE_TEXT, Definition: version.Event("e").Columns[0].ID})
	add := func(n int64, user string) string {
		id := f.add(int(n), n)
		f.rows[id]["user"] = text(user)
		return id
	}
	expired, other, kept := add(1, "ada é"), add(2, "bob"), add(3, "ada é")
	f.sync()
	f.expire(expired)
	f.expire(other)
	f.sync()
	f.erase("user/ada%20%C3%A9")
	f.erase("user/ada%20%C3%A9%00person")
	f.expect(0, "n", "n=2, n=3")
	later := add(4, "ada é")
	f.sync()
	f.expire(kept)
	f.expire(later)
	f.expect(0, "n", "n=2, n=4")
}

func TestSyncRemovesErasedKeysAndTextsFromWhatOnlyTheCopyHas(t *testing.T) {
	const textType = sqlv1.ColumnType_COLUMN_TYPE_TEXT
	f := newFakeTable(t)
	declared, _, err := spec.CheckWith("{app: a, events: {e: {fields: {user: string, item: string, note: string}}}, "+
		"entities: {user: {key: user, features: {n: {count: e}}}, taste: {key: [user, item], features: {n: {count: e}}}}}",
		nil, nil)
	must(t, err)
	f.ActiveSpec = func(context.Context, string) (*appv1.Spec, error) { return declared, nil }
	version, err := plan.Compile(plan.Resolve(&entityv1.App{}, declared, 1).Version)
	must(t, err)
	for i, name := range []string{"user", "item", "note"} {
		f.described.Columns = append(f.described.Columns, &sqlv1.SyncColumn{Name: name, Type: textType,
			Role: sqlv1.SyncRole_SYNC_ROLE_FIELD, Definition: version.Event("e").Columns[i].ID})
	}
	f.described.Columns = append(f.described.Columns,
		&sqlv1.SyncColumn{Name: "buyers", Type: sqlv1.ColumnType_COLUMN_TYPE_JSON, Definition: 7},
		&sqlv1.SyncColumn{Name: "buyer", Type: textType, Definition: 8})
	add := func(day int, values ...string) string {
		id := f.add(day, 1)
		for i := 0; i < len(values); i += 2 {
			f.rows[id][values[i]] = text(values[i+1])
		}
		return id
	}
	hers := add(1, "user", "42", "item", "hat", "note", "ada@x")
	his := add(2, "user", "7", "item", "42", "note", "ada@x", "buyers", `["ada@x","eve@x"]`)
	retained := add(3, "user", "7", "buyer", "ada@x")
	add(4, "user", "7", "buyer", "eve@x")
	f.sync()
	f.described.Columns = f.described.Columns[:len(f.described.Columns)-1] // only the copy keeps the buyer
	f.described.Version++
	delete(f.rows[retained], "buyer")
	f.expire(hers)
	f.expire(his)
	f.sync()

	const columns = "user item note buyers buyer"
	f.erase(fmt.Sprintf("#%016x", app.ErasedTextHash("ada@x")))
	const others = `user=7 item=42 note=ada@x buyers=[null,"eve@x"], user=7, user=7 buyer=eve@x`
	f.expect(2, columns, "user=42 item=hat note=ada@x, "+others)
	f.erase("user/42") // the erasure was still running
	f.erase("taste/42/hat")
	f.expect(1, columns, "item=hat, "+others)
	f.erase(fmt.Sprintf("#%016x", app.KeyHash(app.PersonKey("a/user/42"))))
	f.expect(0, columns, others)
}

func TestSyncErasesExpiredLabelsWithTheOwnerOfTheirEvent(t *testing.T) {
	f := newFakeTable(t)
	f.described.Columns = append(f.described.Columns,
		&sqlv1.SyncColumn{Name: sqlvalue.LabelledOwnerColumn, Type: sqlv1.ColumnType_COLUMN_TYPE_TEXT})
	early, late, other := f.add(1, 1), f.add(2, 2), f.add(3, 3)
	for id, owner := range map[string]string{early: "#a", late: "#a", other: "#b"} {
		f.rows[id][sqlvalue.LabelledOwnerColumn] = text(owner)
	}
	f.sync()
	f.expire(early)
	f.expire(other)
	delete(f.rows[late], sqlvalue.LabelledOwnerColumn) // its payment has expired
	f.expect(0, "n", "n=1, n=2, n=3")
	f.erase("#a")
	f.expect(0, "n", "n=2, n=3")
	f.expire(late)
	f.expect(0, "n", "n=3")
}

func TestSyncReportsThatRowsExpiredBetweenTwoRuns(t *testing.T) {
	f, hour := newFakeTable(t), func(n int) time.Time { return time.Date(2024, time.April, 1, n, 0, 0, 0, time.UTC) }
	f.add(1, 1)
	for i, run := range []struct {
		owners        string
		through, want int
	}{{"", 1, 0}, {"", 2, 0}, {"device/", 5, 0}, {"card/", 7, 7}, {"", 7, 0}, {"", 11, 11}} {
		f.clock = hour(2*i + 2).Format(time.DateTime)
		f.described.ExpiredThrough = map[string]int64{run.owners: hour(run.through).UnixMicro()}
		got := f.sync().Missed
		if (got != nil) != (run.want != 0) || got != nil && *got != (Period{hour(2 * i), hour(run.want)}) {
			t.Errorf("run %d: got %v, want the hour %d", i, got, run.want)
		}
	}
}

func TestEmptyCopyHasOneFileWithItsColumns(t *testing.T) {
	f := newFakeTable(t)
	expectOnly := func(day, column string) {
		t.Helper()
		f.sync()
		objects, err := listDays(t.Context(), f.Store)
		if err != nil || len(objects) != 1 || dayOfFile(objects[0].Name) != day {
			t.Fatalf("got %v, %v; want a file for %s", objects, err, day)
		}
		file, err := openStored(t.Context(), f.Store, objects[0])
		must(t, err)
		if !slices.Contains(file.columnNames(), column) {
			t.Fatalf("got the columns %v, want %s", file.columnNames(), column)
		}
	}
	expectOnly(nullDay, "n")
	f.edit(2)
	expectOnly(nullDay, "n_v1")
	id := f.add(1, 1)
	expectOnly("2024-03-01", "n")
	f.erase(id)
	expectOnly(nullDay, "n")
}

func TestSyncKeepsValuesWhoseHistoryHasExpired(t *testing.T) {
	f := newFakeTable(t)
	row := f.rows[f.add(1, 9)]
	row["fraud"], row["_fraud_time"] = integer(1), march(5)
	f.sync()
	f.expire("")
	row["fraud"], row["_fraud_time"] = integer(0), nil
	row["n"], row["_incomplete"] = integer(2), text(`["n"]`)
	f.expect(0, "n fraud _incomplete", "n=9 fraud=1")
	row["_fraud_time"] = march(6) // a correction
	f.expect(1, "n fraud _incomplete", "n=9 fraud=0")
	f.edit(2)
	row["n"] = integer(3)
	f.expect(1, "n n_v1 _incomplete", `n=3 n_v1=9 _incomplete=["n"]`)
}

func TestSyncFollowsEdits(t *testing.T) {
	f := newFakeTable(t)
	expired, row := f.add(1, 1), f.rows[f.add(2, 2)]
	f.sync()
	f.expire(expired)
	f.edit(2)
	f.expect(2, "n n_v1", "n_v1=1, n_v1=2")
	row["event_time"] = march(3)
	f.expect(1, "n_v1", "n_v1=1, n_v1=2")
	f.edit(1) // a rollback
	row["n"] = double(.5)
	f.expect(2, "n n_v2", "n=1.0, n=0.5")
	f.described.Columns[0].Name, row["day"] = "day", integer(2)
	f.expect(2, "day_2", "day_2=1.0, day_2=2.0")
}

func TestSyncReportsTheColumnsThatARollbackRenames(t *testing.T) {
	f := newFakeTable(t)
	f.add(1, 1)
	f.sync()
	f.edit(2)
	f.sync()
	f.edit(1)
	got := f.sync().Renamed
	if len(got) != 2 || got["n"] != "n_v2" || got["n_v1"] != "n" {
		t.Errorf("got %v, want n as n_v2 and n_v1 as n", got)
	}
}

func TestSyncRefusesOtherFiles(t *testing.T) {
	f := newFakeTable(t)
	f.add(1, 1)
	f.Force = true
	_, err := writeDays(t, f.Store, false, march(9), integer(1))
	must(t, err)
	f.refuses("which --sync did not write")
	must(t, f.Store.Delete(t.Context(), "day=2024-03-09/data.parquet"))
	f.sync()
	_, err = writeDays(t, f.Store, true, march(1), integer(1))
	if err == nil {
		t.Error("a plain export has replaced a synced day")
	}
	must(t, f.Store.Delete(t.Context(), manifestName))
	f.described.Created++
	f.refuses("a removed app")
	f.described.Table = "app:a/e"
	f.refuses(`not of "app:a/e"`)
}

func TestSyncRefusesConcurrentChanges(t *testing.T) {
	for _, store := range []archive.Store{newFakeTable(t).Store, archive.NewDir(vfs.Default, t.TempDir())} {
		f := newFakeTable(t)
		f.Store = store
		f.add(1, 1)
		f.onQuery = func() { f.described.Version++ }
		f.refuses("the app changed")
		f.onQuery = func() { f.refuses("another export is running") }
		f.expect(1, "n", "n=1")
	}
}

func TestSyncRemovesOnlyItsPartialFiles(t *testing.T) {
	f, directory := newFakeTable(t), t.TempDir()
	f.Store = archive.NewDir(vfs.Default, directory)
	id := f.add(1, 1)
	f.sync()
	day := filepath.Join(directory, "day=2024-03-01")
	for _, name := range []string{".partial-killed", "notes.txt"} {
		must(t, os.WriteFile(filepath.Join(day, name), nil, 0o600))
	}
	f.erase(id)
	f.sync()
	left, err := os.ReadDir(day)
	if err != nil || len(left) != 1 || left[0].Name() != "notes.txt" {
		t.Errorf("got %v, %v", left, err)
	}
}

func TestInterruptedSyncsLoseNothing(t *testing.T) {
	f, random := newFakeTable(t), rand.New(rand.NewPCG(104, 1))
	store, columns := f.Store.(*bucket), []string{"id", "n"}
	want := map[string]string{}
	for round := range 30 {
		for _, id := range slices.Sorted(maps.Keys(want)) {
			switch random.IntN(12) {
			case 0:
				f.erase(id)
				delete(want, id)
			case 1:
				f.expire(id)
			case 2:
				store.left = random.IntN(4)
				_, err := f.Run(t.Context())
				if !errors.Is(err, archive.ErrUnavailable) {
					must(t, err)
				}
			}
		}
		if round%7 == 6 {
			retired := fmt.Sprint("n_v", f.described.Version)
			columns = append(columns, retired)
			f.edit(uint32(round))
			for id, row := range want {
				want[id] = strings.Replace(row, " n=", " "+retired+"=", 1)
			}
			store.left = 2
			f.refuses("unavailable")
		}
		store.left = -1
		if round%3 == 0 {
			must(t, store.Delete(t.Context(), manifestName))
		}
		id := f.add(1+random.IntN(4), int64(round))
		want[id] = fmt.Sprintf("id=%s n=%d", id, round)
		f.sync()
		got := slices.Sorted(slices.Values(f.copied(columns...)))
		if !slices.Equal(got, slices.Sorted(maps.Values(want))) || f.sync().Written > 0 {
			t.Fatalf("round %d: got %q, want %q and no further writes", round, got, want)
		}
	}
}

func TestSyncAppliesEachRetractionOfALabelOnce(t *testing.T) {
	f, null := newFakeTable(t), &sqlv1.Value{}
	expired, corrected, old, other := f.add(1, 1), f.add(2, 2), f.add(3, 3), f.add(4, 4)
	for _, row := range f.rows {
		row["fraud"], row["_fraud_time"] = integer(1), march(9)
	}
	f.sync()
	f.expire(expired)
	f.expire(corrected)
	f.expire(other)
	f.rows[old]["fraud"], f.rows[old]["_fraud_time"] = integer(0), nil
	f.expect(0, "fraud", "fraud=1, fraud=1, fraud=1, fraud=1")

	retract := func(id string, oldTime, newValue, newTime *sqlv1.Value) {
		at := fmt.Sprint("2024-04-02 00:00:0", len(f.retracted))
		f.retracted[at] = &sqlv1.Row{Values: []*sqlv1.Value{text("id"), text(id), text("fraud"), oldTime, newValue, newTime}}
	}
	retract(expired, march(9), null, null)
	retract(corrected, march(9), integer(0), march(8))
	retract(old, march(9), null, null)
	retract(other, march(7), null, null)
	f.clock = "2024-04-03 00:00:00"
	f.Store.(*bucket).left = 2
	f.refuses("unavailable")
	f.Store.(*bucket).left = -1
	f.expect(2, "n fraud", "n=1, n=2 fraud=0, n=3 fraud=0, n=4 fraud=1")

	f.rows[old]["fraud"], f.rows[old]["_fraud_time"] = integer(1), march(9) // the same label is sent again
	f.sync()
	f.expire(old)
	f.expect(0, "n fraud", "n=1, n=2 fraud=0, n=3 fraud=1, n=4 fraud=1")
}

func TestInterruptedSyncsKeepRowsThatChangeTheirDay(t *testing.T) {
	for changes := range 8 * 3 {
		f := newFakeTable(t)
		store := f.Store.(*bucket)
		interrupt := func(left int) {
			store.left = left
			_, err := f.Run(t.Context())
			if !errors.Is(err, archive.ErrUnavailable) {
				must(t, err)
			}
			store.left = -1
		}
		a, b, expired, erased := f.add(1, 1), f.add(2, 2), f.add(1, 3), f.add(3, 4)
		f.sync()
		f.edit(2)
		for id, day := range map[string]int{a: 2, b: 1, expired: 4, erased: 2} {
			f.rows[id]["event_time"] = march(day)
		}
		interrupt(changes % 8)
		f.expire(expired)
		f.erase(erased)
		must(t, store.Delete(t.Context(), manifestName))
		interrupt(1 + changes/8)
		f.sync()
		got := slices.Sorted(slices.Values(f.copied("n_v1")))
		left, err := store.List(t.Context(), movedDirectory)
		must(t, err)
		if strings.Join(got, " ") != "n_v1=1 n_v1=2 n_v1=3" || len(left) > 0 || f.sync().Written > 0 {
			t.Errorf("case %d: got %q and the files %v, want three rows and no further writes", changes, got, left)
		}
	}
}
