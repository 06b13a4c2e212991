// Package ranking makes ranked lists. It runs a [plan.Ranker] for one request, and reads through a [Store].
package ranking

import (
	"slices"
	"sync"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// fewImpressions is the number of impressions at which an item is no longer explored.
const fewImpressions = 100

// Copy is the values of a [plan.View] for one key. It is shared, and must not be modified.
type Copy struct {
	Values     plan.Row
	Precisions []aggregate.Precision
	// Deleted says that the key was deleted, and has had no event since.
	Deleted bool
	// Unknown says that the key has had no event. Both are set only for [plan.View.OfCandidates].
	Unknown bool
}

// Store is what a ranking reads.
type Store interface {
	// Read starts to read some grain keys. The result has nil for each key that is unavailable.
	Read(v *plan.View, keys []string) (wait func() []*Copy)
	// Current reads a source of current items.
	Current(q ItemQuery) Items
	// Model returns nil for an untrained model.
	Model(m *plan.Model) (_ *pb.Model, degraded bool)
	// Lists returns a view for this ranking alone.
	Lists() (_ *plan.Lists, degraded bool)
}

// ranking is the work on one request.
type ranking struct {
	*plan.Ranker
	request *Request
	store   Store
	out     *appv1.Ranking

	// row has the request's columns, and those of one candidate at a time. values is the same as expressions see it,
	// followed by the scores and the lists.
	row, values plan.Row
	precisions  []aggregate.Precision
	// These are columns.
	key, position, sourceScore, sourceName int

	lists   *plan.Lists
	score   *rule.Expression
	scorers []scorer

	candidates []candidate
	indexes    map[string]int
	lastList   int
	// With lacksExclusions any item may be excluded, and with lacksProducts any that has a product.
	lacksExclusions, lacksProducts bool
	// cursors read the sources of current items.
	cursors []cursor

	// batchSize is that of the last round of examination.
	batchSize int
	// passed has the candidates that have passed the filter and are on no page, best first.
	passed []*choice
	// pinned has the same for the pinned candidates, by position. skipped positions precede the next page.
	pinned  []*choice
	skipped int
	// earlier has the hashes of the keys on earlier pages, and counts the number of placed items in each group.
	earlier map[uint32]bool
	counts  map[uint32]uint32
}

// scorer is a trained model that the variant uses.
type scorer struct {
	variable int
	score    func(plan.Row) float64
}

// rankings are reused for their candidates, of which there are usually several hundred.
var rankings = sync.Pool{New: func() any { return &ranking{indexes: map[string]int{}} }}

func (w *ranking) release() {
	clear(w.indexes)
	clear(w.candidates)
	*w = ranking{indexes: w.indexes, candidates: w.candidates[:0]}
	rankings.Put(w)
}

func note(names *[]string, name string) {
	if !slices.Contains(*names, name) {
		*names = append(*names, name)
	}
}

// Rank makes a list. It returns no item for which exclude, where or at_most could not be checked.
func (req *Request) Rank(store Store) *pb.Ranked {
	w := rankings.Get().(*ranking)
	defer w.release()
	return w.rank(req, store)
}

func (w *ranking) rank(req *Request, store Store) *pb.Ranked {
	r := req.ranker
	assignment, unit := req.assign()
	w.Ranker, w.request, w.store, w.score = r, req, store, r.Scores[assignment.Variant]
	w.out = &appv1.Ranking{Id: req.ID, Version: r.Version.Number, Variant: r.Variants[assignment.Variant].Name,
		Offset: uint32(req.Offset)}
	ranked := &pb.Ranked{Ranking: w.out, Assignment: assignment, Unit: unit}
	w.findColumns()
	w.readContext()
	w.readModels()
	w.loadToken()
	w.lacksExclusions = !w.markExcluded()
	if w.lacksExclusions {
		note(&w.out.Failed, "exclude")
	} else {
		w.gather()
		w.reservePins()
	}
	w.examine(w.firstBatch())
	w.skipOffset()
	w.journal(ranked, w.requestedPage())
	w.reportDepth()
	w.reportTime()
	return ranked
}

func (w *ranking) findColumns() {
	w.key = w.Item.KeyFields[0]
	w.position = spec.Index(w.Shown.Fields, spec.Position)
	w.sourceScore = spec.Index(w.Shown.Fields, spec.SourceScore)
	w.sourceName = spec.Index(w.Shown.Fields, spec.SourceName)
}

func (w *ranking) isUnread(column int) bool {
	return w.row[column] == nil && w.precisions[column] == aggregate.Cut
}

// readContext sets the columns that do not depend on the item. Every candidate is scored for the first position.
func (w *ranking) readContext() {
	e := w.Shown
	w.row, w.precisions = e.Widen(slices.Clip(w.request.Fields)), make([]aggregate.Precision, len(e.Columns))
	w.row[w.position] = int64(1)
	w.row[spec.Index(e.Fields, spec.ShownList)] = w.out.Id
	w.row[spec.Index(e.Fields, spec.ShownVariant)] = w.out.Variant
	waits := make([]func() []*Copy, len(w.ContextViews))
	for i, v := range w.ContextViews {
		if key := v.Target.GrainKey(w.row); key != "" {
			waits[i] = w.store.Read(v, []string{key})
		}
	}
	for i, v := range w.ContextViews {
		if waits[i] != nil {
			w.set(v, waits[i]()[0])
		}
	}
	var degraded bool
	w.lists, degraded = w.store.Lists()
	if degraded {
		note(&w.out.Unavailable, "lists")
	}
	w.values = append(make(plan.Row, len(w.row)+len(w.Models)), w.lists.Values(w.Version.Spec)...)
}

// noKey is the copy of an entity whose key the request lacks.
var noKey = &Copy{Values: make(plan.Row, spec.MaxFeatures), Precisions: make([]aggregate.Precision, spec.MaxFeatures)}

// set fills the columns of a view. Without a copy they are unusable, so that a filter cannot take them for absent.
func (w *ranking) set(v *plan.View, c *Copy) {
	if c == nil {
		note(&w.out.Unavailable, v.Target.Role)
	}
	for i, column := range v.Columns {
		if c == nil {
			w.row[column], w.precisions[column] = nil, aggregate.Cut
		} else {
			w.row[column], w.precisions[column] = c.Values[i], c.Precisions[i]
		}
	}
}

func (w *ranking) readModels() {
	for i, m := range w.Models {
		variable := len(w.row) + i
		if !slices.Contains(w.score.Uses, variable) {
			continue
		}
		trained, degraded := w.store.Model(m)
		if degraded {
			note(&w.out.Unavailable, m.Name)
		}
		if trained == nil {
			w.out.Fallback = w.out.Fallback || !w.score.Tests(variable)
			continue
		}
		w.scorers = append(w.scorers, scorer{variable, m.Scorer(trained)})
	}
}

// journal adds the chosen items with their true positions, from which models learn the bias of a position.
func (w *ranking) journal(ranked *pb.Ranked, chosen []*choice) {
	for i, c := range chosen {
		w.row[w.position] = int64(w.request.Offset + i + 1)
		w.load(&c.candidate)
		item := &appv1.RankedItem{Key: c.key, Source: c.source, SourceScore: c.sourceScore, Explored: c.explored,
			Score: c.finiteScore(), Pinned: c.pin > 0}
		for _, g := range c.groups {
			item.Groups = append(item.Groups, g.hash)
		}
		w.out.Items = append(w.out.Items, item)
		ranked.ItemValues = append(ranked.ItemValues, w.JournalItem(w.row, w.precisions))
	}
	ranked.Values = w.JournalShared(w.row, w.precisions)
}
