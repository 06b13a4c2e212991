package retrain

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// maxSupplyBytes keeps a trainer's turn short.
const maxSupplyBytes = 128 << 10

// fill computes the inputs of one trainer's examples as a version defines them.
type fill struct {
	*Service
	app     *registry.App
	version *plan.Version
	label   *plan.Label
	order   *pb.HistoryOrder
}

// find returns the trainer's outdated examples. Those of unordered history count once it has not changed for a pause.
func (f *fill) find(ctx context.Context, inputsVersion uint32, pause time.Duration) (*pb.OutdatedResponse, error) {
	order, err := entities.HistoryOrder(ctx, f.Grains, f.version.Spec.App)
	if err != nil {
		return nil, err
	}
	f.order = order
	if pause > 0 && f.Apps.Now().Sub(time.UnixMicro(order.Revised)) < pause {
		f.order = &pb.HistoryOrder{}
	}
	return f.inspect(ctx, trainerOf(f.app, f.label), &pb.OutdatedRequest{InputsVersion: inputsVersion, Order: f.order})
}

// supply sends the inputs of some examples, and then makes the trainer train with a last event.
func (f *fill) supply(ctx context.Context, outdated []*fraudv1.Example, last *pb.Supply) error {
	examples, err := f.compute(ctx, outdated)
	if err != nil {
		return err
	}
	var kept []uint32
	for _, v := range []*plan.Version{f.app.Active, f.version} {
		for _, c := range v.Event(f.label.Event).Columns {
			kept = append(kept, c.ID)
		}
	}
	trainer := trainerOf(f.app, f.label).String()
	for len(examples) > 0 {
		e := &pb.Supply{Columns: kept}
		for size := 0; len(examples) > 0 && size < maxSupplyBytes; examples = examples[1:] {
			e.Examples = append(e.Examples, examples[0])
			size += examples[0].SizeVT()
		}
		_, err = f.Grains.CommitToAll(ctx, e, trainer)
		if err != nil {
			return err
		}
	}
	last.Last = true
	_, err = f.Grains.CommitToAll(ctx, last, trainer)
	return err
}

type exampleID struct {
	at int64
	id uint64
}

// compute returns each example once. One whose event has expired or was erased gets only a stamp.
func (f *fill) compute(ctx context.Context, outdated []*fraudv1.Example) ([]*fraudv1.Example, error) {
	if len(outdated) == 0 {
		return nil, nil
	}
	reader := history.NewSerialReader(f.app, f.Locate)
	q, err := f.query(ctx, reader, outdated)
	if err != nil {
		return nil, err
	}
	stamp := plan.Stamp{Version: f.version.Number, Revision: f.order.Revision, Partial: true}
	byID, unknown := map[exampleID]*fraudv1.Example{}, q.Event.Supplied(stamp, nil, nil)
	for _, e := range outdated {
		e.Features = unknown
		byID[exampleID{e.AtMicros, e.Id}] = e
	}
	inputs := plan.ColumnsOf(f.version.TrainingOf(f.label.Id).Models)
	for row, err := range q.RowsOf(ctx, reader) {
		if err != nil {
			return nil, err
		}
		e := byID[exampleID{row.Time, eval.ExampleID(q.Event.CaseOf(row.ID))}]
		if e == nil || row.Judgment == nil {
			continue
		}
		stamp.Partial = false
		known := slices.DeleteFunc(slices.Clone(q.Columns), func(i int) bool {
			column := q.Event.Columns[i]
			missing := row.Precisions[i] == aggregate.Incomplete && !row.SeenLive(column)
			stamp.Partial = stamp.Partial || missing && slices.Contains(inputs, column.ID)
			return missing
		})
		e.Features = q.Event.Supplied(stamp, row.Values, known)
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *fraudv1.Example) int {
		return cmp.Or(cmp.Compare(a.AtMicros, b.AtMicros), cmp.Compare(a.Id, b.Id))
	}), nil
}

func (f *fill) query(ctx context.Context, r *history.Reader, examples []*fraudv1.Example,
) (q training.Query, err error) {
	q.App = f.app.App
	if f.version != f.app.Active {
		q.App, err = plan.DraftIn(f.app.State, f.version.Spec)
	}
	if err != nil {
		return q, err
	}
	q.Event = q.App.Active.Event(f.label.Event)
	q.Columns, q.ExpiredBefore = q.Event.SampledColumns(), r.ExpiredBefore(q.App.Active.Version)
	q.From, q.Times = examples[0].AtMicros, map[int64]bool{}
	for _, e := range examples {
		q.From, q.To = min(q.From, e.AtMicros), max(q.To, e.AtMicros+1)
		q.Times[e.AtMicros] = true
	}
	q.Deleted, err = r.Deleted(ctx)
	if err == nil && len(f.version.Spec.Lists) > 0 {
		q.Lists, err = f.Lists.Read(ctx, f.version.Spec)
	}
	return q, err
}
