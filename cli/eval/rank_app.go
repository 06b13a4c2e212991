package eval

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// RankChoices select what is measured. An empty name stands for the only ranking or event, or the first variant.
type RankChoices struct {
	Rank, Event, Variant string
	// Catalog says that there is a file of items.
	Catalog bool
}

// RankApp is an app whose ranking is under evaluation.
type RankApp struct {
	// Event is the type of the rows, Request that of the lists, and Catalog that of the items, or nil.
	Event, Request, Catalog *plan.Event
	// CatalogRows is Catalog as its file is read.
	CatalogRows *plan.Event
	// User and Item are the fields of Event with those keys.
	User, Item string

	name     string
	user     *plan.Target
	features []*appv1.Feature // of the user
	variant  *appv1.Variant
	// label is given to a listed item that the user chooses next. It may be nil.
	label *plan.Label
	// learns says that the variant uses a learnt model.
	learns bool
}

// NewRankApp finds the parts of an app that stand for the users, the items and the rows.
func NewRankApp(s *appv1.Spec, c RankChoices) (*RankApp, error) {
	p, err := plan.Draft(s)
	if err != nil {
		return nil, err
	}
	name, err := choose("ranking", "--rank", c.Rank, spec.Names(s.Rank))
	if err != nil {
		return nil, err
	}
	a := &RankApp{name: s.App, Request: p.Active.Event(name)}
	r := a.Request.Ranker
	a.Item = r.Shown.Fields[r.Shown.Target(r.Each).KeyFields[0]].Name
	for _, t := range a.Request.Targets {
		if len(t.KeyFields) == 1 && a.Request.IsRead(t.KeyFields[0]) && (a.User == "" || t.Role == r.Split) {
			a.User = a.Request.Fields[t.KeyFields[0]].Name
			a.user, a.features = t, spec.EntityOf(s, t.Role).Features
		}
	}
	if a.User == "" {
		return nil, fmt.Errorf("%s names no user; add a field that is the key of an entity", name)
	}
	err = cmp.Or(a.chooseEvents(p.Active, c), a.chooseVariant(c.Variant))
	if err == nil && a.Catalog != nil {
		a.CatalogRows, err = timedByField(s, a.Catalog.Name)
	}
	return a, err
}

// timedByField takes a field named time for a missing event time, so that no item is listed before it was added.
func timedByField(s *appv1.Spec, event string) (*plan.Event, error) {
	s = proto.CloneOf(s)
	e := spec.Find(s.Events, event)
	if f := spec.Find(spec.ReadFields(e), "time"); e.Time == "" && f.GetType() == appv1.Type_TYPE_TIME {
		e.Time = f.Name
	}
	p, err := plan.Draft(s)
	if err != nil {
		return nil, err
	}
	return p.Active.Event(event), nil
}

func choose(what, flag, chosen string, known []string) (string, error) {
	switch {
	case len(known) == 0:
		return "", fmt.Errorf("the app has no %s", what)
	case chosen == "" && len(known) > 1:
		return "", fmt.Errorf("choose the %s with %s: %s", what, flag, strings.Join(known, ", "))
	case chosen != "" && !slices.Contains(known, chosen):
		return "", fmt.Errorf("%s: %s", flag, spelling.Unknown(what, chosen, known))
	}
	return cmp.Or(chosen, known[0]), nil
}

func (a *RankApp) chooseEvents(v *plan.Version, c RankChoices) error {
	var rows, catalogs []string
	for _, e := range v.Spec.Events {
		switch {
		case e.Implicit || e.ShownBy != "" || e.Parent != "" || spec.Index(e.Fields, a.Item) < 0:
		case spec.Index(e.Fields, a.User) >= 0:
			rows = append(rows, e.Name)
		case len(v.Event(e.Name).Gives) == 0:
			catalogs = append(catalogs, e.Name)
		}
	}
	name, err := choose("event with "+a.User+" and "+a.Item, "--event", c.Event, rows)
	if err != nil {
		return err
	}
	a.Event = v.Event(name)
	switch {
	case a.Event.EventSpec.Time == "":
		return fmt.Errorf("the event %s has no time; add time: FIELD to it", name)
	case !c.Catalog:
	case len(catalogs) == 1:
		a.Catalog = v.Event(catalogs[0])
	case slices.Contains(catalogs, "catalog"):
		a.Catalog = v.Event("catalog")
	default:
		return fmt.Errorf("--catalog needs an event named catalog, with the field %s and without %s", a.Item, a.User)
	}
	return nil
}

func (a *RankApp) chooseVariant(name string) error {
	r := a.Request.Ranker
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

// Data presents the rows of a file for [PlanRecommend]. A field named rating has ratings up to scale.
func (a *RankApp) Data(name string, rows *dataset.Set[dataset.AppEvent], scale uint) Data[dataset.Rating] {
	return Data[dataset.Rating]{name, func(yield func(dataset.Rating, error) bool) {
		for e, err := range rows.All() {
			var r dataset.Rating
			if err == nil {
				r, err = e.AsRating(a.Event, a.User, a.Item, scale)
			}
			if !yield(r, err) {
				return
			}
		}
	}}
}
