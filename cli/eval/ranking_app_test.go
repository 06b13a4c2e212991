package eval

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/starter"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// sequels has ratings that can be predicted only from the row before them.
func sequels(books int) string {
	file := "userId,movieId,rating,timestamp\n"
	for i := range books {
		for j, row := range []string{"a#,book#,5", "b#,book#,5", "a#,sequel#,5", "b#,sequel#,5", "b#,flop#,1", ",book#,5"} {
			file += fmt.Sprintf("%s,%d\n", strings.ReplaceAll(row, "#", fmt.Sprint(i)), epoch.Unix()+int64(3600*i+j))
		}
	}
	return file
}

func readEvents(t *testing.T, file string, read dataset.Reader[dataset.AppEvent]) *dataset.Set[dataset.AppEvent] {
	set, err := read(t.Context(), strings.NewReader(file), dataset.Options{})
	check(t, err)
	t.Cleanup(set.Close)
	return set
}

func measureGenerated(t *testing.T, file, catalog, variant string, from time.Time) *ranking {
	return measureEdited(t, file, catalog, variant, from, &ranking{MinRating: 4}, adding(""))
}

// adding appends lines to the ranking of a generated app.
func adding(lines string) func(string) string {
	return func(source string) string { return source + lines }
}

func measureEdited(t *testing.T, file, catalog, variant string, from time.Time, r *ranking, edit func(string) string,
) *ranking {
	draft := starter.NewRecommender(starter.Choices{})
	rows := readEvents(t, file, draft.Read)
	if catalog != "" {
		readEvents(t, catalog, draft.ReadCatalog)
	}
	source := edit(draft.Source())
	parsed, err := spec.Parse(source)
	check(t, err)
	app, err := newAppRecommender(&appcli.File{Source: source, Spec: parsed},
		&appFlags{variant: variant, catalog: catalog})
	check(t, err)
	if catalog != "" {
		warn := func(text string) {
			if !strings.HasPrefix(text, "repeated keys") { // one catalogue updates a row on purpose
				t.Error(text)
			}
		}
		check(t, app.loadCatalog(warn, func(schema *dataset.AppSchema) (*dataset.Set[dataset.AppEvent], error) {
			return schema.Read(t.Context(), strings.NewReader(catalog), dataset.Options{})
		}))
	}
	r.runner, r.data = &newTestRunner(t, testapp.Catalog(), period{From: from}).runner, app.source("<b>.csv", rows, 5)
	check(t, r.evaluate(t.Context(), app))
	checkPage(t, r.report())
	if r.App.Variant != cmp.Or(variant, "control") || r.App.Failed > 0 {
		t.Errorf("%+v", r.App)
	}
	return r
}

func TestRankSeesOnlyEarlierRows(t *testing.T) {
	r := measureGenerated(t, sequels(12), "", "", epoch)
	fresh := r.App.NewItems
	if r.Replayed != 60 || r.Tested != 12 || r.Rankings[0].RecallAt1 != 1 || r.App.Fallbacks != 0 ||
		fresh.Tested != 12 || fresh.RecallAt10 != 0 {
		t.Errorf("%+v", r.report())
	}
}

func TestRankWithCatalog(t *testing.T) {
	for catalog, want := range map[string]float64{
		"id,stock\nsequel0,3\nsequel1,1\nsequel2,0\n":                  0.5,
		"id,stock,added\nsequel0,3,2019-12-31\nsequel1,1,2020-02-01\n": 0.25,
	} {
		r := measureGenerated(t, sequels(4), catalog, "", epoch)
		if r.Rankings[0].RecallAt10 != want || r.App.NewItems.RecallAt10 != want {
			t.Errorf("%s: %+v", catalog, r.report().Tables)
		}
	}
}

// expectSequelIsNewest ranks without exploration and popular items, so that the source of new items alone decides.
func expectSequelIsNewest(t *testing.T, catalog string) {
	t.Helper()
	others := regexp.MustCompile(`.*(current: product\.(users|total)|explore:).*\n`)
	edit := func(source string) string { return others.ReplaceAllString(source, "") }
	r := measureEdited(t, sequels(1), catalog, "", epoch, &ranking{MinRating: 4}, edit)
	if r.App.NewItems.RecallAt1 != 1 {
		t.Errorf("%+v", r.report().Tables)
	}
}

func TestUpdatesDoNotPromoteAnItem(t *testing.T) {
	expectSequelIsNewest(t, "id,stock,added\nsequel0,1,2019-12-02\n"+strings.Repeat("other,1,2019-12-01\n", 25))
}

func TestStockUpdateIsNoNewItem(t *testing.T) {
	expectSequelIsNewest(t, "id,stock,price,added\nother,1,5,2019-12-01\nsequel0,1,7,2019-12-02\nother,2,,2019-12-01\n")
}

func TestRankTreatsRepeatsLikeTheBaselines(t *testing.T) {
	file := "user,product,timestamp\n"
	for i, row := range strings.Fields("a,jam b,tea b,milk b,tea b,milk b,tea b,jam") {
		file += fmt.Sprintf("%s,%d\n", row, epoch.Unix()+int64(3600*i))
	}
	r := measureEdited(t, file, "", "", time.Time{}, &ranking{}, adding("    shares: {learnt: 0.1}\n"))
	if r.Tested != 1 || r.UntestedRepeats != 3 || r.Rankings[0].RecallAt1 != 1 {
		t.Errorf("without repeats: %+v", r.report())
	}
	for lines, want := range map[string]float64{"": 1, "    exclude: user.seen\n": 0.25} {
		r = measureEdited(t, file, "", "", time.Time{}, &ranking{IncludeSeen: true}, adding(lines))
		if r.Rankings[0].RecallAt10 != want || r.App.HidesRepeats != (lines != "") {
			t.Errorf("with repeats and %q: %+v", lines, r.report())
		}
	}
}

func TestJSONCatalogAlsoReadsProduct(t *testing.T) {
	draft := starter.NewRecommender(starter.Choices{})
	readEvents(t, sequels(1), draft.Read)
	readEvents(t, `[{"id":"book0","stock":1}]`, draft.ReadCatalog)
	if !strings.Contains(draft.Source(), "from: [id, product]") {
		t.Error(draft.Source())
	}
}

func TestRankLearnsBeforeTheTestPeriod(t *testing.T) {
	r := measureGenerated(t, sequels(70), "", "learnt", epoch.Add(60*time.Hour))
	if a := r.App; a.TrainingLists != 60 || a.Fallbacks < 30 || a.Fallbacks > 60 || r.Rankings[0].RecallAt1 != 1 {
		t.Errorf("%+v, %+v", a, r.report().Tables)
	}
}

func TestShownItemsAreNotImported(t *testing.T) {
	draft := starter.NewRecommender(starter.Choices{})
	readEvents(t, sequels(1), draft.Read)
	parsed, err := spec.Parse(draft.Source())
	check(t, err)
	err = new(dataset.AppSchema).Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "home_shown")
	if err == nil || !strings.Contains(err.Error(), "cannot be imported") {
		t.Error(err)
	}
}
