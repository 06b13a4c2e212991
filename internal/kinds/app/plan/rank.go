package plan

import (
	"slices"
	"sync"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// FewImpressions is the number of impressions at which an item is no longer explored.
const FewImpressions = 100

// Copy is the values of a [View] for one key. It is shared, and must not be modified.
type Copy struct {
	Values     Row
	Precisions []aggregate.Precision
	// Deleted says that the key was deleted, and has had no event since.
	Deleted bool
}

// Store is what a ranking reads.
type Store interface {
	// Read starts to read some grain keys. The result has nil for each key that is unavailable.
	Read(v *View, keys []string) (wait func() []*Copy)
	// Current reads a source of current items.
	Current(q ItemQuery) Items
	// Model returns nil for an untrained model.
	Model(m *Model) (_ *pb.Model, degraded bool)
	// Lists returns a view for this ranking alone.
	Lists() (_ *Lists, degraded bool)
}

// ranking is the work on one request.
type ranking struct {
	*Ranker
	request *RankRequest
	store   Store
	out     *appv1.Ranking

	// row has the request's columns, and those of one candidate at a time. values is the same as expressions see it,
	// followed by the scores and the lists.
	row, values Row
	precisions  []aggregate.Precision
	lists       *Lists
	score       *rule.Expression
	scorers     []scorer

	candidates []candidate
	indexes    map[string]int
	lastList   int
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
	*pb.Model
	variable        int
	columns         []int
	inputs, effects []float64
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

// Rank makes a list. It returns no item for which where or at_most could not be checked.
func (r *Ranker) Rank(req *RankRequest, store Store) *pb.Ranked {
	w := rankings.Get().(*ranking)
	defer w.release()
	return w.rank(r, req, store)
}

func (w *ranking) rank(r *Ranker, req *RankRequest, store Store) *pb.Ranked {
	assignment, unit := r.assign(req)
	w.Ranker, w.request, w.store, w.score = r, req, store, r.scores[assignment.Variant]
	w.out = &appv1.Ranking{Id: req.ID, Version: r.version, Variant: r.Variants[assignment.Variant].Name,
		Offset: uint32(req.Offset)}
	ranked := &pb.Ranked{Ranking: w.out, Assignment: assignment, Unit: unit}
	w.readContext()
	w.readModels()
	w.loadToken()
	w.markExcluded()
	w.gather()
	w.reservePins()
	w.examine(w.firstBatch())
	w.skipOffset()
	w.journal(ranked, w.requestedPage())
	w.reportDepth()
	w.reportTime()
	return ranked
}

func (w *ranking) isUnread(column int) bool {
	return w.row[column] == nil && w.precisions[column] == aggregate.Cut
}

// readContext sets the columns that do not depend on the item. Every candidate is scored for the first position.
func (w *ranking) readContext() {
	e := w.Shown
	w.row, w.precisions = e.Widen(slices.Clip(w.request.Fields)), make([]aggregate.Precision, len(e.Columns))
	w.row[w.position] = int64(1)
	w.row[e.fields[spec.ShownList]] = w.out.Id
	w.row[e.fields[spec.ShownVariant]] = w.out.Variant
	waits := make([]func() []*Copy, len(w.context))
	for i, v := range w.context {
		if key := v.target.GrainKey(w.row); key != "" {
			waits[i] = w.store.Read(v, []string{key})
		}
	}
	for i, v := range w.context {
		if waits[i] != nil {
			w.set(v, waits[i]()[0])
		}
	}
	var degraded bool
	w.lists, degraded = w.store.Lists()
	if degraded {
		note(&w.out.Unavailable, "lists")
	}
	w.values = append(make(Row, len(w.row)+len(w.Models)), w.lists.values(e.file)...)
}

// noKey is the copy of an entity whose key the request lacks.
var noKey = &Copy{Values: make(Row, spec.MaxFeatures), Precisions: make([]aggregate.Precision, spec.MaxFeatures)}

// set fills the columns of a view. Without a copy they are unusable, so that a filter cannot take them for absent.
func (w *ranking) set(v *View, c *Copy) {
	if c == nil {
		note(&w.out.Unavailable, v.target.Role)
	}
	for i, column := range v.columns {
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
		columns := m.columnsOf(w.Shown, trained)
		w.scorers = append(w.scorers,
			scorer{trained, variable, columns, make([]float64, len(columns)), make([]float64, len(columns))})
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
		ranked.ItemValues = append(ranked.ItemValues, w.encode(w.own))
	}
	ranked.Values = slices.Concat(w.Shown.stamp, w.encode(w.shared))
}

func (w *ranking) encode(columns []int) []byte {
	data := make([]byte, 0, 14*len(columns))
	for _, i := range columns {
		data = w.Shown.Columns[i].appendValue(data, w.row[i], w.precisions[i])
	}
	return data
}
