package starter

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/duration"
)

//go:embed recommend.tmpl
var recommendTemplate string

// windowEvents is the least number of events in the window of the popular products, at the file's mean rate.
const windowEvents = 500

var (
	productWords = strings.Fields("product item sku article movie film book isbn asin track song video game listing")
	windows      = []time.Duration{time.Hour, duration.Day, 7 * duration.Day, 30 * duration.Day, 365 * duration.Day,
		spec.MaxWindow}
)

// Recommender is a ranking app that fits a file of views, purchases or ratings, and optionally a catalogue.
type Recommender struct {
	// Draft describes the first file, and has the guesses, warnings and omissions of both.
	*Draft
	// Catalog is nil until [Recommender.ReadCatalog].
	Catalog *Draft

	product *column
	page    recommendPage
}

// recommendPage is the data of the template.
type recommendPage struct {
	Imports, Guesses   []string
	Omitted            []Omission
	App, Event, Fields string
	// Liked ends the definition of a feature that leaves out low ratings, and Disliked that of one with only those.
	Liked, Disliked string
	// Repeats says that users often return to a product.
	Repeats     bool
	Short, Long string
	Catalog     *catalogPage
}

// NewRecommender uses only the names among the choices. Options.Map chooses the columns.
func NewRecommender(c Choices) *Recommender { return &Recommender{Draft: New(c)} }

// Read is like [Draft.Read].
func (r *Recommender) Read(ctx context.Context, in io.ReaderAt, o dataset.Options,
) (*dataset.Set[dataset.AppEvent], error) {
	t, err := r.examine(ctx, in, dataset.RatingFields(true), o.Options)
	if err != nil {
		return nil, err
	}
	r.omitSecrets()
	for _, role := range []struct {
		field string
		rank  func(*column) float64
	}{{"user", userRank}, {"product", productRank}, {"time", r.timeRank}} {
		if r.assign(role.field, role.rank) == nil {
			return nil, fmt.Errorf("no column for %s; found: %s; pass --map %[1]s=COLUMN", role.field, tabular.List(t.Header))
		}
	}
	r.product = r.byField("product")
	if taken := r.byField("time"); !taken.chosen {
		err = r.checkTime(taken, "--map time=")
	}
	err = cmp.Or(err, r.chooseEvent(o))
	if err != nil {
		return nil, err
	}
	for _, c := range r.columns {
		c.typ = cmp.Or(map[string]string{"time": typeTime, "rating": typeDouble}[c.Field], typeString)
		if c.Field == "" {
			r.leaveOut(c, cmp.Or(c.omitted, "not needed to rank"))
		} else {
			r.guess("the "+c.Field, "--map "+c.Field+"=COLUMN", c)
		}
	}
	r.assumeNulls(&o, func(c *column) bool { return c == r.product || c.Field == "user" })
	r.assignPaths(t)
	r.App, r.page.Fields = cmp.Or(r.choices.App, "app"), r.fieldList()
	r.chooseWindows(0)
	events, err := r.readEvents(ctx, in, t, o, r.Draft)
	if err != nil {
		return nil, err
	}
	r.chooseWindows(events.Last.Sub(events.First).Seconds() * windowEvents / float64(max(1, events.Len)))
	err = r.chooseExclusion(ctx, events)
	if err != nil {
		events.Close()
		return nil, err
	}
	return events, nil
}

// examine profiles the columns of a file. Those with the usual name of a field get that field.
func (d *Draft) examine(ctx context.Context, in io.ReaderAt, fields []tabular.Field, o tabular.Options,
) (*tabular.Table, error) {
	d.names = names{}
	for i := range fields {
		fields[i].Optional = true
		d.names[fields[i].Name] = !fields[i].Hint
	}
	t, err := tabular.Open(ctx, in, fields, o)
	if err != nil {
		return nil, err
	}
	err = checkHeader(t)
	if err != nil {
		return nil, err
	}
	for _, found := range slices.Concat(t.Columns, t.Spare()) {
		if found.Name != "" {
			c := newColumn(found)
			c.chosen = t.Given(c.Field)
			d.columns = append(d.columns, c)
		}
	}
	err = profile(t, d.columns, nil)
	for _, c := range d.columns {
		c.typ = c.inferType()
	}
	return t, err
}

// byField returns the column of a field, or nil.
func (d *Draft) byField(field string) *column {
	i := slices.IndexFunc(d.columns, func(c *column) bool { return c.Field == field })
	if i < 0 {
		return nil
	}
	return d.columns[i]
}

// assign gives a field without a column the best spare one. It returns nil if none fits.
func (d *Draft) assign(field string, rank func(*column) float64) *column {
	c := cmp.Or(d.byField(field), d.best(func(c *column) float64 {
		if c.Field != "" || c.composite || c.present.rows == 0 {
			return 0
		}
		return rank(c)
	}))
	if c != nil {
		c.Field = field
	}
	return c
}

func (d *Draft) leaveOut(c *column, reason string) {
	c.omitted = reason
	d.Omitted = append(d.Omitted, Omission{c.Name, reason})
}

func userRank(c *column) float64 {
	switch name := tabular.Normalize(c.title); {
	case c.kind() == person:
		return 3
	case name == "session", name == "sessionid":
		return 2
	case c.kind() == instrument, c.kind() == origin:
		return 1
	}
	return 0
}

func productRank(c *column) float64 {
	switch {
	case c.hasWord(productWords) && c.endsWith(codeWords), tabular.Normalize(c.title) == "stockcode":
		return 2
	case c.endsWith(productWords):
		return 1
	}
	return 0
}

// chooseEvent names the event, and decides which rows show an interest.
func (r *Recommender) chooseEvent(o dataset.Options) error {
	name := "interaction"
	if rating := r.byField("rating"); rating != nil {
		scale := float64(cmp.Or(o.Scale, 5))
		if high := rating.span().high; o.Scale == 0 && (high == 10 || high == 100) {
			scale = high
		}
		liked := scale * 4 / 5
		if high := rating.span().high; high > scale || high < liked {
			return fmt.Errorf("the highest rating in %q is %v of %v; pass --scale with the highest possible one, or "+
				"--map rating= to count every row", rating.Name, high, scale)
		}
		name, r.page.Liked = "rating", fmt.Sprintf(`, where: "!has(rating) || rating >= %v"`, liked)
		r.page.Disliked = fmt.Sprintf(`, where: "has(rating) && rating < %v"`, liked)
		r.Guesses = append(r.Guesses, fmt.Sprintf("that a rating of at least %v shows interest (change with --scale)", liked))
	} else {
		r.Guesses = append(r.Guesses, "that every row shows interest (change with --where)")
	}
	taken := names{"user": true, "product": true, "catalog": true, "home": true, "click": true, "clicked": true}
	r.Event = taken.add(identifier(cmp.Or(r.choices.Event, o.Set["event"]), name))
	return nil
}

func (r *Recommender) chooseWindows(seconds float64) {
	i := 0
	for i < len(windows)-2 && windows[i].Seconds() < seconds {
		i++
	}
	r.page.Short = spec.FormatMicros(windows[i].Microseconds())
	r.page.Long = spec.FormatMicros(windows[i+1].Microseconds())
}

// readEvents reads one of the files as its import would.
func (r *Recommender) readEvents(ctx context.Context, in io.ReaderAt, t *tabular.Table, o dataset.Options, d *Draft,
) (*dataset.Set[dataset.AppEvent], error) {
	schema, err := r.schema(r.Source(), d.Event)
	if err != nil {
		return nil, err
	}
	d.mapColumns(t, schema)
	for _, c := range d.declared() {
		if len(t.Parts(c.Column)) == 1 && t.Named(c.Name) == nil {
			return nil, fmt.Errorf("several columns are named %q; rename one", c.Name)
		}
	}
	o.Map, o.Set = maps.Clone(d.Map), nil
	return schema.Read(ctx, in, o)
}

// Source returns the app file. Its first comments show the commands, each of which must be one line of printable text.
func (r *Recommender) Source(commands ...string) string {
	p := r.page
	p.App, p.Event = r.App, r.Event
	p.Imports, p.Guesses, p.Omitted = commands, r.Guesses, r.omittedByReason()
	return render(template.New("app"), recommendTemplate, p)
}
