package importer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const mergedApp = `
app: shop
edition: 2
events:
  login: {fields: {at: time, user: string, ip: string}, time: at}
  pay: {fields: {id: string, at: time, user: string, ip: string}, id: id, time: at}
  dispute: {fields: {pay: string, at: time}, time: at}
labels: {fraud: {of: pay, by: dispute.pay}}
entities:
  user: {key: user, features: {logins: {count: login, over: 2d}, frauds: {count: fraud}}}
  ip: {key: ip, features: {logins: {count: login, over: 1h}, pays: {count: pay, over: 1d}}}
decide: {pay: {otherwise: ship}}
`

// filesOf reads pairs of an event and the text of a file.
func filesOf(t testing.TB, app *appv1.App, pairs ...string) (files []File) {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		schema := &dataset.AppSchema{Warn: func(string) {}}
		err := schema.Use(app, pair[0])
		if err != nil {
			t.Fatal(err)
		}
		schema.Labels = dataset.LabelsOf(schema.Event())
		set, err := schema.Read(t.Context(), strings.NewReader(pair[1]), dataset.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(set.Close)
		files = append(files, File{AppEvents(set, app, schema, dataset.LabelProtocol{Delay: time.Hour}), pair[0] + ".csv",
			func(*tabular.RowError) error { return nil }})
	}
	return files
}

func startMerged(t *testing.T) appFixture { return startWith(t, mergedApp) }

// merge imports pairs of an event and the text of a file as history.
func (f appFixture) merge(ctx context.Context, hook func() error, pairs ...string) ([]Report, error) {
	r, err := f.GetApp(ctx, &appv1.GetAppRequest{App: f.App})
	if err != nil {
		return nil, err
	}
	o := f.options(hook)
	o.History = true
	_, reports, err := Merge(ctx, filesOf(f.T, r.App, pairs...), o)
	return reports, err
}

// shopHistory returns the files of some months, and the training set that a single ordered stream would give.
func shopHistory(events int) (pairs, training []string) {
	type event struct {
		at       int
		user, ip int
	}
	count := func(events []event, since int, same func(event) bool) (n int) {
		for _, e := range events {
			if e.at > since && same(e) {
				n++
			}
		}
		return n
	}
	random := rand.New(rand.NewPCG(3, 4))
	var logins, pays, frauds []event
	loginFile, payFile, disputeFile := "at,user,ip\n", "id,at,user,ip\n", "pay,at\n"
	for i := range events {
		e := event{1_700_000_000 + 600*i, random.IntN(100), random.IntN(60)}
		sameUser, sameIP := func(o event) bool { return o.user == e.user }, func(o event) bool { return o.ip == e.ip }
		switch {
		case i%500 == 499:
			frauds = append(frauds, pays[len(pays)-1])
			disputeFile += fmt.Sprintf("p%d,%d\n", len(pays)-1, e.at)
		case i%4 == 0:
			training = append(training, fmt.Sprintf("p%d %d %d %d %d", len(pays), count(logins, e.at-2*86400, sameUser),
				count(frauds, 0, sameUser), count(logins, e.at-3600, sameIP), count(pays, e.at-86400, sameIP)))
			payFile += fmt.Sprintf("p%d,%d,u%d,i%d\n", len(pays), e.at, e.user, e.ip)
			pays = append(pays, e)
		default:
			loginFile += fmt.Sprintf("%d,u%d,i%d\n", e.at, e.user, e.ip)
			logins = append(logins, e)
		}
	}
	return []string{"pay", payFile, "login", loginFile, "dispute", disputeFile}, training
}

func (f appFixture) expectTraining(want []string) {
	f.T.Helper()
	res, err := sqlv1.NewSQLServiceClient(f.conn).Query(f.T.Context(), &sqlv1.QueryRequest{
		Sql:     "SELECT concat_ws(' ', id, user_logins, user_frauds, ip_logins, ip_pays) FROM shop_pay_features",
		MaxRows: 2000})
	var got []string
	for _, row := range res.GetRows() {
		got = append(got, row.Values[0].GetText())
	}
	if len(got) != len(want) {
		f.T.Fatalf("got %d rows and %v, want %d", len(got), err, len(want))
	}
	for i := range want {
		if got[i] != want[i] {
			f.T.Fatalf("got the row %q, want %q", got[i], want[i])
		}
	}
}

func TestMergedImportGivesTheTrainingSetOfOneStream(t *testing.T) {
	f := startMerged(t)
	const events = 1200
	pairs, training := shopHistory(events)
	requests := 0
	reports, err := f.merge(t.Context(), func() error { requests++; return nil }, pairs...)
	if want := []Report{{Published: 300}, {Published: 898}, {Published: 2}}; err != nil || !slices.Equal(reports, want) {
		t.Fatalf("%+v, %v", reports, err)
	}
	f.expectTraining(training)
	if t.Logf("%d requests", requests); requests > events/8 {
		t.Errorf("%d events took %d requests", events, requests)
	}
	reports, err = f.merge(t.Context(), nil, pairs[2:4]...)
	if err != nil || reports[0] != (Report{AlreadyImported: 898}) {
		t.Errorf("one of the files alone: %+v, %v", reports, err)
	}
}

func TestMergedImportResumes(t *testing.T) {
	f := startMerged(t)
	const events = batchEvents + 400
	pairs, training := shopHistory(events)
	_, err := f.merge(t.Context(), failAt(21, errKilled), pairs...)
	if !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	interrupted, err := f.merge(ctx, func() error { cancel(); return nil }, pairs...)
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	reports, err := f.merge(t.Context(), nil, pairs...)
	published, warned := 0, 0
	for i, r := range reports {
		published += r.Published
		warned += r.Late + r.Incomplete + r.Refused + interrupted[i].Late + interrupted[i].Incomplete
	}
	if err != nil || published != events-batchEvents || warned != 0 {
		t.Fatalf("%+v, then %+v and %v", interrupted, reports, err)
	}
	f.expectTraining(training)
}

func TestSeparateImportsReportWhatDecisionsLack(t *testing.T) {
	f := startMerged(t)
	expect := func(event, file string, want Report) {
		t.Helper()
		got, err := f.merge(t.Context(), nil, event, file)
		if err != nil || got[0] != want {
			t.Fatalf("%q: %+v, %v; want %+v", file, got, err, want)
		}
	}
	pays := Imported{"pay", "pay.csv"}
	expect("login", "at,user\n2024-03-01,u\n2024-03-20,u\n", Report{Published: 2})
	expect("pay", "id,at,user\na,2024-03-02,u\nb,2024-03-21,u\n", Report{Published: 2, Incomplete: 1})
	expect("login", "at,user\n2024-01-01,u\n2024-03-19T12:00:00Z,u\n2024-03-22,u\n",
		Report{Published: 3, Late: 1, LateFor: pays})
	expect("dispute", "pay,at\na,2024-03-10\nb,2024-03-25\n", Report{Published: 2, Late: 1, LateFor: pays})
	expect("pay", "id,at,user\nc,2024-03-23,u\n", Report{Published: 1})
}

func draftApp(t *testing.T, source string) *appv1.App {
	s, err := spec.Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	return &appv1.App{Name: s.App, Active: &appv1.AppVersion{Spec: s}}
}

func TestLackingEvents(t *testing.T) {
	app := draftApp(t, mergedApp)
	const pay, labelled, login = "id,at,user\na,2024-01-01,u\n", "id,at,fraud\na,2024-01-01,1\n", "at\n2024-01-01\n"
	for _, shown := range []bool{true, false} {
		for want, pairs := range map[string][]string{
			"[login dispute]": {"pay", pay}, "[login]": {"pay", labelled}, "[dispute]": {"pay", pay, "login", login},
			"[]": {"pay", pay, "login", login, "fraud_label", "id,at\na,2024-01-02\n"},
		} {
			files := filesOf(t, app, pairs...)
			if got := fmt.Sprint(files[0].Lacking(files)); got != want {
				t.Errorf("with features %t: got %s, want %s", shown, got, want)
			}
		}
		for _, e := range app.Active.Spec.Entities { // as a publisher gets it
			e.Features = nil
		}
	}
}

// requestsOf returns the lines of each request, after the first letter of its event.
func requestsOf(t *testing.T, source string, pairs ...string) string {
	var parts []*part
	for _, f := range filesOf(t, draftApp(t, source), pairs...) {
		parts = append(parts, newPart(f, Options{}))
	}
	b, trues := &batch{}, &trueLabels{}
	for s, err := range merge(t.Context(), parts) {
		if err != nil {
			t.Fatal(err)
		}
		s.urgent = trues.add(s.gives)
		b.items = append(b.items, s.item)
	}
	var requests []string
	for _, r := range split(b, len(parts) > 1) {
		text := r.event[:1]
		for _, i := range r.items {
			text += fmt.Sprint(b.items[i].line)
		}
		requests = append(requests, text)
	}
	return strings.Join(requests, " ")
}

func TestRequests(t *testing.T) {
	// dated gives each row, which starts with an hour, a time.
	dated := func(header string, rows ...string) string {
		for _, row := range rows {
			header += "\n2024-01-01T" + row[:2] + ":00:00Z" + row[2:]
		}
		return header
	}
	pays := dated("at,id,user,ip", "02,a,u,i", "04,b,v,i", "06,c,u,i")
	stale := strings.Replace(mergedApp, "key: ip,", "key: ip, stale: 1m,", 1)
	for name, c := range map[string]struct {
		source string
		pairs  []string
		want   string
	}{
		"a row overtakes only false labels": {mergedApp,
			[]string{"pay", dated("at,id,user,fraud", "01,a,u,0", "03,b,u,1", "05,c,u,0")}, "p23 f23 p4 f4"},
		"rows of other keys overtake": {mergedApp,
			[]string{"pay", pays, "login", dated("at,user", "01,u", "03,v", "05,u")}, "l23 p23 l4 p4"},
		"a stale entity keeps the order of distant rows": {stale,
			[]string{"pay", pays, "login", dated("at,ip", "03,i")}, "p2 l2 p34"},
		"a withdrawal precedes the next decision": {mergedApp,
			[]string{"pay", pays, "fraud_label", dated("at,id,value", "01,z,1", "03,a,0", "05,z,0")}, "f2 p23 f34 p4"},
	} {
		if got := requestsOf(t, c.source, c.pairs...); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
