package eval

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// trainingLists is the most lists before the test period from which a model learns.
	trainingLists = 4000
	// A request is sent once it has this many events or bytes.
	requestEvents, requestBytes = 1000, 1 << 20
)

// appRecommender recommends with one variant of an app's ranking.
type appRecommender struct {
	file *appcli.File
	// event is the type of the rows, request that of the lists, and catalog that of the items, or nil.
	event, request, catalog *plan.Event
	// userField and itemField are the fields of event with those keys.
	userField, itemField string
	user                 *plan.Target
	variant              *appv1.Variant
	// label is given to a listed item that the user chooses next. It may be nil.
	label *plan.Label
	// learns says that the variant uses a learnt model.
	learns bool
	// constants has the members that all requests share.
	constants string
	// items are the unsent rows of the catalogue.
	items []dataset.AppEvent

	client appv1.AppServiceClient
	calls  int
	// pending has the unsent events, which are of one type.
	pending      *appv1.SendEventsRequest
	pendingBytes int
	lists        appLists
}

func runAppRanking(ctx context.Context, k *ranking, file *appcli.File, flags *appFlags, path string) error {
	input := &k.runner.input
	a, err := newAppRecommender(file, flags)
	if err != nil {
		return err
	}
	if err := a.setConstants(datafile.TakeScoped(input.Set, a.request.Name)); err != nil {
		return err
	}
	if a.catalog != nil {
		err = a.loadCatalog(flags.Schema.Warn, func(schema *dataset.AppSchema) (*dataset.Set[dataset.AppEvent], error) {
			return datafile.ReadCatalog(ctx, k.runner.app, flags.catalog, input.TakeCatalog(), schema.Read)
		})
	}
	if err != nil {
		return err
	}
	if spec.Index(a.event.Fields, "event") < 0 {
		delete(input.Set, "event") // so that the flags of eval recommend work
	}
	flags.Schema.UseDraft(a.event)
	flags.Schema.Required = []string{a.event.EventSpec.Time, a.userField, a.itemField}
	rows, err := flags.Read(ctx, k.runner.app, path, input)
	if err != nil {
		return err
	}
	defer rows.Close()
	k.data = a.source(path, rows, input.Scale)
	return k.run(ctx, a)
}

// newAppRecommender finds the parts of an app that stand for the users, the items and the rows.
func newAppRecommender(file *appcli.File, flags *appFlags) (*appRecommender, error) {
	p, err := plan.Draft(file.Spec)
	if err != nil {
		return nil, err
	}
	name, err := choose("ranking", "--rank", flags.rank, spec.Names(file.Spec.Rank))
	if err != nil {
		return nil, err
	}
	a := &appRecommender{file: file, request: p.Active.Event(name), constants: fmt.Sprintf(`{"limit":%d}`, listLength)}
	r := a.request.Ranker
	a.itemField = r.Shown.Fields[r.Shown.Target(r.Each).KeyFields[0]].Name
	for _, t := range a.request.Targets {
		if len(t.KeyFields) == 1 && a.request.IsRead(t.KeyFields[0]) && (a.user == nil || t.Role == r.Split) {
			a.user, a.userField = t, a.request.Fields[t.KeyFields[0]].Name
		}
	}
	if a.user == nil {
		return nil, fmt.Errorf("%s names no user; add a field that is the key of an entity", name)
	}
	return a, cmp.Or(a.chooseEvents(p.Active, flags), a.chooseVariant(flags.variant))
}

func (a *appRecommender) chooseEvents(v *plan.Version, flags *appFlags) error {
	var rows, catalogs []string
	for _, e := range v.Spec.Events {
		switch {
		case e.Implicit || e.ShownBy != "" || e.Parent != "" || spec.Index(e.Fields, a.itemField) < 0:
		case spec.Index(e.Fields, a.userField) >= 0:
			rows = append(rows, e.Name)
		case len(v.Event(e.Name).Gives) == 0:
			catalogs = append(catalogs, e.Name)
		}
	}
	name, err := choose("event with "+a.userField+" and "+a.itemField, "--event", flags.event, rows)
	if err != nil {
		return err
	}
	a.event = v.Event(name)
	switch {
	case flags.catalog == "":
	case len(catalogs) == 1:
		a.catalog = v.Event(catalogs[0])
	case slices.Contains(catalogs, "catalog"):
		a.catalog = v.Event("catalog")
	default:
		return fmt.Errorf("--catalog needs an event named catalog, with the field %s and without %s", a.itemField,
			a.userField)
	}
	return requireTime(a.event.EventSpec)
}

func (a *appRecommender) chooseVariant(name string) error {
	r := a.request.Ranker
	a.variant = spec.Find(r.Variants, cmp.Or(name, r.Variants[0].Name))
	if a.variant == nil {
		return fmt.Errorf("--variant: %s", spelling.Unknown("variant", name, spec.Names(r.Variants)))
	}
	for _, m := range r.Models {
		if m.Label != "" && slices.Contains(spec.Words.FindAllString(a.variant.Score, -1), m.Name) {
			a.label, a.learns = spec.Find(r.Shown.Labels, m.Label), true
			return nil
		}
	}
	if len(r.Shown.Labels) > 0 {
		a.label = r.Shown.Labels[0]
	}
	return nil
}

func (a *appRecommender) setConstants(values map[string]string) error {
	known := spec.Names(spec.ReadFields(a.request.EventSpec))
	for field, value := range values {
		if !slices.Contains(known, field) {
			return fmt.Errorf("--set: %s", spelling.Unknown("field of "+a.request.Name, field, known))
		}
		a.constants = withField(a.constants, a.request, field, value)
	}
	return nil
}

// loadCatalog takes a field named time for a missing event time, so that no item is listed before it was added.
func (a *appRecommender) loadCatalog(warn func(string),
	read func(*dataset.AppSchema) (*dataset.Set[dataset.AppEvent], error),
) error {
	s := proto.CloneOf(a.file.Spec)
	e := spec.Find(s.Events, a.catalog.Name)
	if f := spec.Find(spec.ReadFields(e), "time"); e.Time == "" && f.GetType() == appv1.Type_TYPE_TIME {
		e.Time = f.Name
	}
	p, err := plan.Draft(s)
	if err != nil {
		return err
	}
	schema := &dataset.AppSchema{Warn: warn, Required: []string{a.itemField}}
	schema.UseDraft(p.Active.Event(e.Name))
	set, err := read(schema)
	if err != nil {
		return err
	}
	defer set.Close()
	for item, err := range set.All() {
		if err != nil {
			return err
		}
		a.items = append(a.items, item)
	}
	return nil
}

// source takes a field named rating for ratings up to scale.
func (a *appRecommender) source(path string, rows *dataset.Set[dataset.AppEvent], scale uint) source[dataset.Rating] {
	return fileSource(path, rows, func(e dataset.AppEvent) (dataset.Rating, error) {
		return e.AsRating(a.event, a.userField, a.itemField, scale)
	})
}

func (a *appRecommender) start(ctx context.Context, k *ranking, node *localNode) error {
	a.lists = appLists{Rank: a.request.Name, Variant: a.variant.Name, Score: a.variant.Score}
	a.lists.NewItems.Eligible = len(k.fresh)
	k.fresh = k.request(k.fresh, (len(k.fresh)*k.Tested+k.Eligible-1)/k.Eligible) // at the rate of the other rows
	if a.learns {
		for _, row := range spaced(k.earlier, trainingLists) {
			k.positions[row] = 0
			a.lists.TrainingLists++
		}
	}
	source, err := a.rewrite(a.file.Source, k.IncludeSeen)
	if err != nil {
		return err
	}
	models, err := a.file.ModelFiles(ctx, node.conn)
	if err != nil {
		return err
	}
	a.client = appv1.NewAppServiceClient(node.conn)
	_, err = a.client.ApplyApp(ctx, &appv1.ApplyAppRequest{Source: source, Files: models})
	return err
}

func (a *appRecommender) finish(ctx context.Context, k *ranking) error {
	k.App = &a.lists
	k.App.HidesRepeats = k.Repeats > 0 && a.excludedHistory() > 0
	if len(k.fresh) > 0 {
		k.App.NewItems.Tested, k.App.NewItems.retrieval = len(k.fresh), new(retrieve("granary", k.fresh, k.granary))
	}
	return a.flush(ctx)
}

// withField sets a field of an event's JSON. Every type of field accepts text.
func withField(json string, e *plan.Event, name, value string) string {
	field := cmp.Or(spec.Find(e.Fields, name), &appv1.Field{Name: name})
	return dataset.WithValue(json, spec.Paths(field)[0], tabular.JSONString(value))
}

func withTime(json string, e *plan.Event, at time.Time) string {
	return withField(json, e, cmp.Or(e.EventSpec.Time, replayTime), at.Format(time.RFC3339Nano))
}

// callID makes a retry safe.
func (a *appRecommender) callID() string {
	a.calls++
	return strconv.Itoa(a.calls)
}

func (a *appRecommender) send(ctx context.Context, event, json string) error {
	if a.pending.GetEvent() != event || len(a.pending.Events) == requestEvents || a.pendingBytes > requestBytes {
		if err := a.flush(ctx); err != nil {
			return err
		}
		a.pending = &appv1.SendEventsRequest{App: a.file.Spec.App, Event: event, BatchId: a.callID(), WaitAll: true,
			History: true, OmitDecisions: true, ListConflicts: true}
	}
	a.pending.Events = append(a.pending.Events, json)
	a.pendingBytes += len(json)
	return nil
}

func (a *appRecommender) flush(ctx context.Context) error {
	if a.pending == nil {
		return nil
	}
	_, err := a.client.SendEvents(ctx, a.pending)
	a.pending, a.pendingBytes = nil, 0
	return err
}

// sendCatalog sends the items up to a time. Those without a time get the one of the first call.
func (a *appRecommender) sendCatalog(ctx context.Context, until time.Time) error {
	for ; len(a.items) > 0 && !a.items[0].Time.After(until); a.items = a.items[1:] {
		json := a.items[0].JSON
		if a.items[0].Time.IsZero() || a.catalog.EventSpec.Time == "" {
			json = withTime(json, a.catalog, until)
		}
		if err := a.send(ctx, a.catalog.Name, json); err != nil {
			return err
		}
	}
	return nil
}

func (a *appRecommender) add(ctx context.Context, row dataset.Rating) error {
	if err := a.sendCatalog(ctx, row.Time); err != nil {
		return err
	}
	return a.send(ctx, a.event.Name, row.JSON)
}

// position takes only the user and the time from the row, because its other values may reveal the item.
func (a *appRecommender) position(ctx context.Context, row dataset.Rating) (int, error) {
	if err := cmp.Or(a.sendCatalog(ctx, row.Time), a.flush(ctx)); err != nil {
		return 0, err
	}
	id, json := a.callID(), withTime(withField(a.constants, a.request, a.userField, row.User), a.request, row.Time)
	if a.request.Id != "" { // which seeds the exploration
		json = withField(json, a.request, a.request.Id, id)
	}
	res, err := a.client.Rank(ctx,
		&appv1.RankRequest{App: a.file.Spec.App, Event: a.request.Name, Json: json, RequestId: id, Fresh: true})
	if err != nil {
		return 0, fmt.Errorf("rank %s for line %d: %w", a.request.Name, row.Line, err)
	}
	a.lists.count(res.Ranking)
	chosen := func(item *appv1.RankedItem) bool { return item.Key == row.Product }
	return 1 + slices.IndexFunc(res.Ranking.Items, chosen), a.sendLabels(ctx, res.Ranking, row)
}

func (a *appRecommender) sendLabels(ctx context.Context, list *appv1.Ranking, row dataset.Rating) error {
	for _, item := range list.Items {
		chosen := item.Key == row.Product
		if a.label == nil || !chosen && a.label.OtherwiseFalse {
			continue
		}
		err := a.send(ctx, spec.LabelEvent(a.label.Name), fmt.Sprintf(`{"id":%q,"item":%s,"value":%t,"at":%q}`, list.Id,
			tabular.JSONString(item.Key), chosen, row.Time.Format(time.RFC3339Nano)))
		if err != nil {
			return err
		}
	}
	return nil
}

// appLists is what an app adds to the result of a ranking.
type appLists struct {
	Rank    string `json:"rank"`
	Variant string `json:"variant"`
	Score   string `json:"score"`
	// Lists counts all lists, of which TrainingLists precede the test period.
	Lists         int `json:"lists"`
	TrainingLists int `json:"trainingLists"`
	// These count the lists with an untrained model, a failed expression, an unavailable read, and no item.
	Fallbacks int `json:"fallbacks"`
	Failed    int `json:"failed"`
	Degraded  int `json:"degraded"`
	Empty     int `json:"empty"`
	// HidesRepeats says that repeats were tested although the ranking excludes a user's earlier items.
	HidesRepeats bool `json:"hidesRepeats"`
	// NewItems measures the rows of known users that are the first of their item. No baseline can list such an item.
	NewItems struct {
		Eligible   int `json:"eligible"`
		Tested     int `json:"tested"`
		*retrieval     // nil without such rows
	} `json:"newItems"`
}

func (l *appLists) count(list *appv1.Ranking) {
	l.Lists++
	l.Fallbacks += indicator(list.Fallback)
	l.Failed += indicator(len(list.Failed) > 0)
	l.Degraded += indicator(len(list.Unavailable) > 0)
	l.Empty += indicator(len(list.Items) == 0)
}

func (l *appLists) addTo(r *report) {
	r.fact("new items", "%d of %d rows with a known user are tested separately", l.NewItems.Tested, l.NewItems.Eligible)
	r.fact("lists", "%d of %s, %d of them before the test period", l.Lists, l.Rank, l.TrainingLists)
	r.fact("variant", "%s", strings.TrimPrefix(l.Variant+": "+l.Score, ": "))
	if l.NewItems.retrieval != nil {
		r.table("New items", r.Tables[0].Header...).add(l.NewItems.cells()...)
	}
	if l.HidesRepeats {
		r.note("The ranking excludes a user's earlier items, which the baselines may list; " +
			"if users return to items, remove its exclude.")
	}
	r.noteCount(l.Fallbacks, "%d of the lists had no trained model, and used source.score.")
	r.noteCount(l.Failed,
		"%d of the lists lacked a value for where or score; pass --catalog FILE or --set %s:FIELD=VALUE.", l.Rank)
	r.noteCount(l.Degraded, "%d of the lists missed a read, because the node was too slow.")
	r.noteCount(l.Empty, "%d of the lists had no item; a filter on items may need --catalog FILE.")
}
