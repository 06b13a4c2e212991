package eval

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/importer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const loginsApp = `
app: logins
events:
  login: {fields: {id: int, at: time, user: string, ip: string, tries: int, bad: bool}, id: id, time: at}
labels: {bad: {of: login, otherwise: false}}
entities:
  user: {key: user, features: {logins: {count: login, over: 1d}, bad: {count: bad}}}
  ip: {key: ip, features: {users: {distinct: login.user, over: 2d}, rate: {rate: bad, over: 7d}}}
models: {risk: {learn: bad}}
decide:
  login:
    entity: user
    rules: [{name: likely, when: risk > 0.5, then: challenge}]
    otherwise: allow
`

// loginsFile has no ids, and four rows for each time, so that labels fall on the times of rows.
func loginsFile(rows int) string {
	random, lines := rand.New(rand.NewPCG(1, 1)), []string{"at,user,ip,tries,is_bad"}
	for i := range rows {
		ip, tries := random.IntN(60), random.IntN(100)
		lines = append(lines, fmt.Sprintf("%s,u%d,ip%d,%d,%t", epoch.Add(time.Duration(i/4)*time.Hour).Format(time.DateTime),
			random.IntN(200), ip, tries, ip < 3 || tries >= 92))
	}
	return strings.Join(lines, "\n")
}

func readLogins(t *testing.T, schema *dataset.AppSchema, file string) *dataset.Set[dataset.AppEvent] {
	schema.Labels, schema.Warn = []string{"bad"}, func(text string) { t.Error(text) }
	set, err := schema.Read(t.Context(), strings.NewReader(file), dataset.Options{})
	check(t, err)
	t.Cleanup(set.Close)
	return set
}

// appRun is a detection of an app that has its rows.
type appRun struct {
	*detection
	app *appDetector
}

func loadApp(t *testing.T, source, file string, from time.Time, delay time.Duration) appRun {
	parsed, err := spec.Parse(source)
	check(t, err)
	app, err := newAppDetector(&appcli.File{Spec: parsed}, "")
	check(t, err)
	d, schema := &detection{runner: &runner{period: period{From: from}}, delay: delay}, &dataset.AppSchema{}
	schema.UseDraft(app.event)
	app.load(d, "logins", schema, readLogins(t, schema, file))
	return appRun{d, app}
}

func (r appRun) measure(t *testing.T) *detection {
	check(t, r.evaluate(t.Context(), r.app))
	return r.detection
}

func (r appRun) backtest(t *testing.T) iter.Seq2[backtest.Result, error] {
	check(t, r.selectCases(t.Context()))
	return r.app.backtest(t.Context(), r.detection)
}

func noProgress(string, int, int) {}

func TestAppDoesNotSeeLabelsEarly(t *testing.T) {
	p := loadApp(t, loginsApp, loginsFile(800), time.Time{}, 30*day)
	for row, err := range p.backtest(t) {
		check(t, err)
		if field := row.Values[spec.Index(p.app.event.Columns, "bad")]; field != nil || row.Decision.Scores[0].Value != nil {
			t.Fatalf("row %d has the field %v and the decision %v", row.Seq, field, row.Decision)
		}
	}
}

func TestUnlabelledRowsAreNegativeUnlessUnknown(t *testing.T) {
	for otherwise, want := range map[string]int{", otherwise: false": 3, "": 3, ", otherwise: unknown": 2} {
		const file = "at,user,ip,tries,bad\n2024-01-01,a,i,1,1\n2024-01-02,a,i,1,\n2024-01-03,a,i,1,0"
		result := loadApp(t, strings.Replace(loginsApp, ", otherwise: false", otherwise, 1), file, epoch, 0).measure(t)
		if result.Tested != want {
			t.Errorf("with %q, tested %d rows, want %d", otherwise, result.Tested, want)
		}
	}
}

func TestThresholdsSumTheNamedAmountForEachCurrency(t *testing.T) {
	source := strings.NewReplacer("tries: int,", "tries: int, currency: string,", "    entity: user\n",
		"    entity: user\n    amount: tries\n").Replace(loginsApp)
	lines := strings.Split(loginsFile(800), "\n")
	lines[0] += ",currency"
	for i := range lines[1:] {
		lines[i+1] += []string{",JPY", ",EUR"}[i%2]
	}
	result := loadApp(t, source, strings.Join(lines, "\n"), epoch, 0).measure(t)
	table := tableOf(result.report(), "Threshold")
	first, second := table.Rows[0], table.Rows[1]
	if fmt.Sprint(table.Header[3:]) != "[Money caught Money refused]" || !strings.HasSuffix(first[3], " EUR") ||
		!strings.HasSuffix(second[4], " JPY") || result.Thresholds[0].Money[0].SavedCents == 0 {
		t.Errorf("got %v", table)
	}
}

func TestImportMatchesEvaluation(t *testing.T) {
	t.Parallel()
	const imported, rows, delay = 600, 800, 5 * time.Hour
	file := loginsFile(rows)
	s := testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{Catalog: testapp.Catalog(importlog.Kind.MustDefine()), Shards: 2}})
	c, schema := testapp.New(t, s.Conn), &dataset.AppSchema{}
	c.Apply(loginsApp)
	app := c.AwaitBackfill()
	check(t, schema.Use(app, "login"))
	input := importer.AppEvents(readLogins(t, schema, loginsFile(imported)), app, schema,
		dataset.LabelProtocol{Delay: delay})
	files := []importer.File{{Input: input}}
	_, reports, err := importer.Merge(t.Context(), files, importer.Options{Conn: s.Conn, Kind: "app/logins", History: true,
		IDWindow: time.Hour, RetryFor: time.Minute, Timeout: time.Minute, Progress: noProgress})
	if err != nil || reports[0] != (importer.Report{Published: 2 * imported}) {
		t.Fatal(reports, err)
	}

	p, set := loadApp(t, loginsApp, file, epoch, delay), readLogins(t, schema, file)
	var events []string
	for e, err := range set.All() {
		check(t, err)
		events = append(events, e.JSON)
	}
	// A repeated event returns the decision that it has journaled.
	decide := func(events []string) []*appv1.Decision {
		r, err := c.SendEvents(t.Context(),
			&appv1.SendEventsRequest{App: "logins", Event: "login", Events: events, History: true})
		check(t, err)
		return r.Decisions
	}
	journaled, compared := decide(events[:imported]), 0
	for row, err := range p.backtest(t) {
		check(t, err)
		// On a busy machine, a read may time out, which the decision then reports.
		if row.Seq >= imported || len(journaled[row.Seq].Unavailable) > 0 {
			continue
		}
		got := plan.Row{}
		for _, v := range journaled[row.Seq].Row.Values {
			got = append(got, plan.FromProto(v))
		}
		if compared++; !reflect.DeepEqual(got, row.Values[len(p.app.event.Fields):]) {
			t.Fatalf("row %d has journaled %v, but was evaluated as %v", row.Seq, got, row.Values)
		}
	}
	if compared == 0 {
		t.Fatal("no decision could read its entities")
	}

	evaluated := loadApp(t, loginsApp, file, epoch.Add(imported/4*time.Hour), delay).measure(t)
	live, probe := &loop{cases: evaluated.cases}, 0
	testkit.Eventually(t, "a model", func() bool {
		probe++
		return decide([]string{fmt.Sprintf(`{"id":%d,"user":"probe%[1]d"}`, probe)})[0].Scores[0].Value != nil
	})
	scores := column(decide(events[imported:]), func(d *appv1.Decision) float64 { return d.Scores[0].GetValue() })
	auc := live.rank(ranker{score: func(i int) float64 { return scores[i] }}).AUC
	methods := column(evaluated.Rankings, func(r ordering) string { return r.Method })
	if want := evaluated.Rankings[0].AUC; want < 0.9 || auc < want-0.15 ||
		!slices.Equal(methods, []string{"risk", "chance", "events in 24 h"}) {
		t.Errorf("AUC %v in the cluster and %v in the evaluation, which ranks %q", auc, want, methods)
	}
}

func TestEvaluationCountsTheLinesOfEarlierRows(t *testing.T) {
	source := strings.NewReplacer("bad: bool}", "bad: bool, steps: [{n: int}]}",
		"labels:", "  step: {each: login.steps}\nlabels:", "{logins:", "{steps: {sum: step.n}, logins:",
		"key: user,", "key: user, ttl: 90d,", "risk > 0.5", "user.steps > 5").Replace(loginsApp)
	file := ""
	for i := range 4 {
		file += fmt.Sprintf(`{"at":"2024-01-01T00:00:00Z","user":"a","ip":"i","tries":%d,"bad":%t,`+
			`"steps":[{"n":1},{"n":2}]}`+"\n", i, i == 0)
	}
	start := time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	p := loadApp(t, source, file, start, 0)
	var got []any
	for row, err := range p.backtest(t) {
		check(t, err)
		got = append(got, row.Values[spec.Index(p.app.event.Columns, "user.steps")], row.Obeyed.Outcome)
	}
	if want := "[0 allow 3 allow 6 challenge 9 challenge]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
