package plan

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Ranker is the compiled ranking of one type of event. Package ranking runs it.
type Ranker struct {
	*appv1.RankSpec
	// Request is the type of the ranked event, and Shown that of its items. Rows have the columns of the latter.
	Request, Shown *Event
	// Models score the items, in the order of the file.
	Models []*Model
	// ExperimentID identifies the counts of its lists.
	ExperimentID uint64

	Version *Version
	// Item is the ranked entity.
	Item *Target
	// ContextViews has a view for each entity of the request, and ItemViews one for each that depends on the item.
	ContextViews, ItemViews []*View
	// ProductView reads only the feature that Product names. It is nil without one.
	ProductView *View
	// SizesView reads the items of a product. It is nil unless a source [spec.ListsSizes].
	SizesView *View

	// These are the compiled Sources, Exclude, Where, Variants and AtMost. Condition may be nil, and Quotas has columns.
	From, Exclusions []RankSource
	Condition        *rule.Expression
	Scores           []*rule.Expression
	Quotas           []int
	// ProductColumn is -1 without Product, and ImpressionsColumn without Explore.
	ProductColumn, ImpressionsColumn int
	// Filters are the fields of a request that select or order its items. A page token holds only for their values.
	Filters []int

	variables  []rule.Variable
	allocation *appv1.Allocation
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

	// Target is nil for the view of a source. Otherwise Columns has the column of each feature.
	Target  *Target
	Columns []int
}

// RankSource is a source of candidates, or of excluded items.
type RankSource struct {
	Name string
	// keyColumn has the candidates, the keys for View, or the categories for Index. It is -1 for the caller's items and
	// for the whole catalogue.
	keyColumn
	View  *View      // or nil
	Index *ItemIndex // or nil
	// ByProduct says that the sizes of a product share the source's popularity or pairs.
	ByProduct bool
	// ByTotal says that Index orders by a count or a sum, the largest first.
	ByTotal bool
}

// compileRanker takes any event. That of shown items gives its request, which precedes it, a ranker.
func (v *Version) compileRanker(e *Event, variables []rule.Variable) (fault *rule.Fault) {
	declared := spec.Find(v.Spec.Rank, e.ShownBy)
	if declared == nil {
		return nil
	}
	r := &Ranker{RankSpec: declared, Request: v.Event(e.ShownBy), Shown: e, Models: v.modelsOf(e), Version: v,
		Item: e.Target(declared.Each)}
	r.ImpressionsColumn = spec.Index(e.Columns, r.Each+"."+spec.Impressions(r.Name))
	variables = slices.Concat(variables, spec.RankVariables(v.Spec, e.Name))
	r.variables = variables
	for _, variant := range r.Variants {
		score, fault := e.compile(variant.Score, variables)
		if fault != nil {
			return fault
		}
		r.Scores = append(r.Scores, score)
	}
	r.ExperimentID, r.allocation = experimentID(declared), allocationOf(declared)
	if r.Where != "" {
		r.Condition, fault = e.compile(r.Where, variables)
	}
	for _, s := range spec.Exclusions(declared) {
		r.Exclusions = append(r.Exclusions, r.compileExclusion(v, s))
	}
	for _, q := range r.AtMost {
		r.Quotas = append(r.Quotas, spec.Index(e.Columns, q.Name))
	}
	for _, s := range r.Sources {
		r.From = append(r.From, r.compileSource(v, s, variables))
	}
	r.compileSizes()
	r.compileProduct()
	r.compileFilters()
	r.compileViews()
	r.chooseJournaled()
	r.Request.Ranker = r
	return fault
}

// Explainer returns a new explainer for the conditions of the ranking.
func (r *Ranker) Explainer() *rule.Explainer {
	x := &rule.Explainer{Variables: r.variables, Definitions: map[string]string{}}
	for _, d := range r.Version.Spec.Derived {
		if spec.Index(r.Shown.Columns, d.Name) >= len(r.Shown.Fields) {
			x.Definitions[d.Name] = d.Expression
		}
	}
	return x
}

func (r *Ranker) itemAge() time.Duration { return time.Duration(r.StaleMicros) * time.Microsecond }

func (r *Ranker) compileSource(v *Version, s *appv1.RankSource, variables []rule.Variable) RankSource {
	if s.Current {
		order := r.itemQuery(spec.Index(r.Shown.Columns, s.Name))
		return RankSource{Name: "current" + strings.TrimPrefix(s.Name, r.Each), keyColumn: r.Shown.keyColumn(s.Seeds),
			Index: r.compileIndex(s, variables), ByTotal: !s.Ascending && addsUp(order)}
	}
	if s.Name == spec.RequestSource {
		return RankSource{Name: s.Name, keyColumn: keyColumn{Column: -1}}
	}
	source := RankSource{Name: s.Name, keyColumn: r.Shown.keyColumn(cmp.Or(s.Seeds, s.Name))}
	if s.Seeds != "" {
		name, feature, _ := strings.Cut(s.Name, ".")
		entity := v.Entity(name)
		q := proto.CloneOf(entity.liveQueries[spec.Index(entity.Features, feature)])
		q.Scores = q.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER
		source.View = &View{Entity: entity, Features: []*pb.Query{q}, MaxAge: r.itemAge()}
	}
	return source
}

func (r *Ranker) compileExclusion(v *Version, s *appv1.RankSource) RankSource {
	if s.Seeds == "" {
		return RankSource{keyColumn: r.Shown.keyColumn(s.Name)}
	}
	e := r.compileSource(v, s, nil)
	e.View.Features[0].Scores = false
	if e.View.Entity != r.Item.Entity { // a ban applies as soon as one of the request's own visitor does
		e.View.MaxAge = time.Duration(e.View.StaleMicros) * time.Microsecond
	}
	return e
}

func (r *Ranker) compileProduct() {
	r.ProductColumn = spec.Index(r.Shown.Columns, r.Product)
	if r.ProductColumn >= 0 {
		r.ProductView = &View{Entity: r.Item.Entity, Features: []*pb.Query{r.itemQuery(r.ProductColumn)}, MaxAge: r.itemAge()}
	}
}

// compileSizes replaces the source of sizes by its effect on the other sources.
func (r *Ranker) compileSizes() {
	all := r.From
	r.From = nil
	for i, s := range r.Sources {
		if spec.ListsSizes(r.RankSpec, s) {
			r.SizesView = all[i].View
			r.SizesView.Features[0].Scores = false
		}
	}
	for i, s := range r.Sources {
		source := all[i]
		switch {
		case spec.ListsSizes(r.RankSpec, s):
			continue
		case r.SizesView == nil:
		case s.Current:
			source.ByProduct = source.ByTotal
		case source.View != nil:
			source.ByProduct = source.View.Entity == r.Item.Entity && source.View.Features[0].Scores
		}
		r.From = append(r.From, source)
	}
}

func addsUp(q *pb.Query) bool {
	return q.Aggregate == appv1.Aggregate_AGGREGATE_COUNT || q.Aggregate == appv1.Aggregate_AGGREGATE_SUM ||
		q.Aggregate == appv1.Aggregate_AGGREGATE_DISTINCT
}

// compileFilters leaves out a list that only seeds a source, such as a cart, because it may change between pages.
func (r *Ranker) compileFilters() {
	var used []int
	for _, e := range append(slices.Clip(r.Scores), r.Condition) {
		if e != nil {
			used = append(used, e.Uses...)
		}
	}
	for _, s := range r.From {
		if s.Column >= 0 && (s.Index != nil || !r.Shown.Columns[s.Column].List) {
			used = append(used, s.Column)
		}
	}
	for i := range r.Request.Fields {
		isField := func(column int) bool { return column == i }
		uses := func(column int) bool { return column < len(r.Shown.Columns) && r.Shown.DependsOn(column, isField) }
		if i != r.Request.id && i != r.Request.time && slices.ContainsFunc(used, uses) {
			r.Filters = append(r.Filters, i)
		}
	}
}

// uses reports whether a source, an exclusion, the product, a quota or an expression names a column.
func (r *Ranker) uses(column int) bool {
	names := func(e *rule.Expression) bool { return e != nil && slices.Contains(e.Uses, column) }
	reads := func(s RankSource) bool { return s.Column == column }
	return names(r.Condition) || slices.ContainsFunc(r.Scores, names) || slices.ContainsFunc(r.Shown.derived, names) ||
		slices.ContainsFunc(r.Exclusions, reads) || column == r.ProductColumn || slices.Contains(r.Quotas, column) ||
		slices.ContainsFunc(r.From, reads)
}

// compileViews leaves out the lists that nothing uses, because they are large and no model takes them.
func (r *Ranker) compileViews() {
	for _, t := range r.Shown.Targets {
		view := &View{Entity: t.Entity, Target: t, MaxAge: time.Duration(t.StaleMicros) * time.Microsecond}
		for i, f := range t.Features {
			if !spec.ReturnsList(f) || r.uses(t.FirstColumn+i) {
				view.Features = append(view.Features, t.liveQueries[i])
				view.Columns = append(view.Columns, t.FirstColumn+i)
			}
			if spec.Find(r.Shown.file.Events, f.Event).ShownBy != "" {
				view.Passive = append(view.Passive, t.Queries[i].Series)
			}
			if spec.Find(r.Shown.file.Events, f.Since).GetShownBy() != "" {
				view.Passive = append(view.Passive, t.Queries[i].SinceSeries)
			}
		}
		if t == r.Item {
			view.MaxAge, view.OfCandidates = r.itemAge(), true
		}
		switch {
		case len(view.Features) == 0 && t != r.Item:
		case r.Request.Target(t.Role) != nil:
			r.ContextViews = append(r.ContextViews, view)
		default:
			r.ItemViews = append(r.ItemViews, view)
		}
	}
}

// ignoreOtherSeries makes the retired and pending series passive. They may have the impressions of a deleted item.
func (v *Version) ignoreOtherSeries(last uint32) {
	for _, r := range v.Spec.Rank {
		for _, view := range v.Event(r.Name).Ranker.ItemViews {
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

// JournalShared returns the journaled values that the items of a list have in common.
func (r *Ranker) JournalShared(row Row, precisions []aggregate.Precision) []byte {
	return slices.Concat(r.Shown.stamp, r.encode(r.shared, row, precisions))
}

// JournalItem returns the other journaled values of an item.
func (r *Ranker) JournalItem(row Row, precisions []aggregate.Precision) []byte {
	return r.encode(r.own, row, precisions)
}

func (r *Ranker) encode(columns []int, row Row, precisions []aggregate.Precision) []byte {
	data := make([]byte, 0, 14*len(columns))
	for _, i := range columns {
		data = r.Shown.Columns[i].appendValue(data, row[i], precisions[i])
	}
	return data
}
