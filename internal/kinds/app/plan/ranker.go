package plan

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Ranker makes the lists of one type of event.
type Ranker struct {
	*appv1.RankSpec
	// Request is the type of the ranked event, and Shown that of its items. Rows have the columns of the latter.
	Request, Shown *Event
	// Models score the items, in the order of the file.
	Models []*Model
	// ExperimentID identifies the counts of its lists.
	ExperimentID uint64

	version    uint32
	allocation *appv1.Allocation
	// pins is the list that Pin names, or nil.
	pins *appv1.ListSpec
	// filters are the fields of a request that select or order its items. A page token holds only for their values.
	filters []int
	// context has a view for each entity of the request, and items one for each that depends on the item.
	context, items []*View
	each           *Target
	sources        []rankSource
	exclude        []rankSource
	quotas         []int            // the column of each entry of AtMost
	where          *rule.Expression // or nil
	scores         []*rule.Expression
	// These are columns. Without explore, impressions is -1.
	key, position, sourceScore, sourceName, impressions int
	// product is the column of Product, or -1. products reads only that feature.
	product  int
	products *View
	// shared and own are the columns that are journaled once, and for each item.
	shared, own []int
}

// View is some features of an entity, as a ranking reads them.
type View struct {
	*Entity
	// Features has a query for each of them.
	Features []*pb.Query
	// MaxAge is how old a copy may be.
	MaxAge time.Duration
	// OfCandidates says that the reader must find out whether a key was deleted.
	OfCandidates bool
	// Passive is as in [pb.CopyRequest].
	Passive []uint32

	// target is nil for the view of a source. Otherwise columns has the column of each feature.
	target  *Target
	columns []int
}

type rankSource struct {
	name string
	// keyColumn has the candidates, the keys for view, or the categories for index. It is -1 for the caller's items and
	// for the whole catalogue.
	keyColumn
	view  *View      // or nil
	index *ItemIndex // or nil
}

// compileRanker takes any event. That of shown items gives its request, which precedes it, a ranker.
func (v *Version) compileRanker(e *Event, variables []rule.Variable) (fault *rule.Fault) {
	declared := spec.Find(v.Spec.Rank, e.ShownBy)
	if declared == nil {
		return nil
	}
	r := &Ranker{RankSpec: declared, Request: v.Event(e.ShownBy), Shown: e, Models: v.modelsOf(e), version: v.Number,
		each: e.Target(declared.Each), position: e.fields[spec.Position], sourceScore: e.fields[spec.SourceScore],
		sourceName: e.fields[spec.SourceName]}
	r.key = r.each.KeyFields[0]
	r.impressions = spec.Index(e.Columns, r.Each+"."+spec.Impressions(r.Name))
	variables = slices.Concat(variables, spec.RankVariables(v.Spec, e.Name))
	for _, variant := range r.Variants {
		score, fault := e.compile(variant.Score, variables)
		if fault != nil {
			return fault
		}
		r.scores = append(r.scores, score)
	}
	r.ExperimentID, r.allocation, r.pins = experimentID(declared), allocationOf(declared), spec.PinList(v.Spec, declared)
	if r.Where != "" {
		r.where, fault = e.compile(r.Where, variables)
	}
	for _, s := range spec.Exclusions(declared) {
		r.exclude = append(r.exclude, r.compileExclusion(v, s))
	}
	for _, q := range r.AtMost {
		r.quotas = append(r.quotas, spec.Index(e.Columns, q.Name))
	}
	for _, s := range r.Sources {
		r.sources = append(r.sources, r.compileSource(v, s, variables))
	}
	r.compileProduct()
	r.compileFilters()
	r.compileViews()
	r.chooseJournaled()
	r.Request.Ranker = r
	return fault
}

func (r *Ranker) itemAge() time.Duration { return time.Duration(r.StaleMicros) * time.Microsecond }

func (r *Ranker) compileSource(v *Version, s *appv1.RankSource, variables []rule.Variable) rankSource {
	if s.Current {
		return rankSource{name: "current" + strings.TrimPrefix(s.Name, r.Each), keyColumn: r.Shown.keyColumn(s.Seeds),
			index: r.compileIndex(s, variables)}
	}
	if s.Name == spec.RequestSource {
		return rankSource{name: s.Name, keyColumn: keyColumn{column: -1}}
	}
	source := rankSource{name: s.Name, keyColumn: r.Shown.keyColumn(cmp.Or(s.Seeds, s.Name))}
	if s.Seeds != "" {
		name, feature, _ := strings.Cut(s.Name, ".")
		entity := v.Entity(name)
		q := proto.CloneOf(entity.liveQueries[spec.Index(entity.Features, feature)])
		q.Scores = q.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER
		source.view = &View{Entity: entity, Features: []*pb.Query{q}, MaxAge: r.itemAge()}
	}
	return source
}

// uses reports whether a source, an exclusion, the product, a quota or an expression names a column.
func (r *Ranker) uses(column int) bool {
	names := func(e *rule.Expression) bool { return e != nil && slices.Contains(e.Uses, column) }
	reads := func(s rankSource) bool { return s.column == column }
	return names(r.where) || slices.ContainsFunc(r.scores, names) || slices.ContainsFunc(r.Shown.derived, names) ||
		slices.ContainsFunc(r.exclude, reads) || column == r.product || slices.Contains(r.quotas, column) ||
		slices.ContainsFunc(r.sources, reads)
}

// compileViews leaves out the lists that nothing uses, because they are large and no model takes them.
func (r *Ranker) compileViews() {
	for _, t := range r.Shown.Targets {
		view := &View{Entity: t.Entity, target: t, MaxAge: time.Duration(t.StaleMicros) * time.Microsecond}
		for i, f := range t.Features {
			if !spec.ReturnsList(f) || r.uses(t.FirstColumn+i) {
				view.Features = append(view.Features, t.liveQueries[i])
				view.columns = append(view.columns, t.FirstColumn+i)
			}
			if spec.Find(r.Shown.file.Events, f.Event).ShownBy != "" {
				view.Passive = append(view.Passive, t.Queries[i].Series)
			}
			if spec.Find(r.Shown.file.Events, f.Since).GetShownBy() != "" {
				view.Passive = append(view.Passive, t.Queries[i].SinceSeries)
			}
		}
		if t == r.each {
			view.MaxAge, view.OfCandidates = r.itemAge(), true
		}
		switch {
		case len(view.Features) == 0 && t != r.each:
		case r.Request.Target(t.Role) != nil:
			r.context = append(r.context, view)
		default:
			r.items = append(r.items, view)
		}
	}
}

// ignoreOtherSeries makes the retired and pending series passive. They may have the impressions of a deleted item.
func (v *Version) ignoreOtherSeries(last uint32) {
	for _, r := range v.Spec.Rank {
		for _, view := range v.Event(r.Name).Ranker.items {
			for id := uint32(1); view.OfCandidates && id <= last; id++ {
				if !slices.ContainsFunc(v.Series, func(s *pb.SeriesSpec) bool { return s.Shape.Id == id }) {
					view.Passive = append(view.Passive, id)
				}
			}
		}
	}
}

func (r *Ranker) chooseJournaled() {
	for i, c := range r.Shown.Columns {
		switch {
		case c.List || r.Shown.IsRead(i) && !c.sampled || c.Name == spec.ShownScore || c.Name == spec.ShownExplored:
		case spec.Index(r.Request.Columns, c.Name) >= 0:
			r.shared = append(r.shared, i)
		default:
			r.own = append(r.own, i)
		}
	}
}
