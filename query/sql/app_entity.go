package sql

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// The values of an entity are the flags, the end of the windows, the key fields and the features.
const (
	atSlot = flagSlots + iota
	firstKeySlot
)

func (a App) entityTable(e *appplan.Entity) *Table {
	columns := append(slices.Clip(flagColumns),
		column{name: "at", declared: typeTimestamp, slot: atSlot}.by(byArgument).hide(),
		seqColumn.hide(), timeColumn.hide(), keyColumn)
	for i, f := range e.Key {
		c := appColumn(f.Name, f.Type, false, firstKeySlot+i)
		if len(e.Key) == 1 && f.Type == appv1.Type_TYPE_STRING {
			c.dimension = byKey
		}
		columns = append(columns, c)
	}
	for i, f := range e.Features {
		columns = append(columns, appColumn(f.Name, f.Type, spec.ReturnsList(f), firstKeySlot+len(e.Key)+i))
	}
	return &Table{
		Description: fmt.Sprintf("Features of each %s of the app %s", e.Name, a.name()),
		Type:        sqlv1.TableType_TABLE_TYPE_STATE, Scan: scan.Request{Source: scan.States, Name: app.EntityKind},
		columns: resolveNames(columns),
		source: func(ctx context.Context, r *read) iter.Seq2[batch, error] {
			return func(yield func(batch, error) bool) {
				reader := &entityReader{App: a, read: r, entity: e, flagger: newFlagger(r)}
				if err := reader.run(ctx, yield); err != nil {
					yield(batch{}, err)
				}
			}
		},
	}
}

// entityReader computes the features of the states that one read scans.
type entityReader struct {
	App
	*read
	flagger flagger
	entity  *appplan.Entity

	// at is the end of the windows. With now, an entity's last record may move it.
	at      time.Time
	now     bool
	queries []*pb.Query
	slots   []int // one for each query
}

func (r *entityReader) run(ctx context.Context, yield func(batch, error) bool) error {
	if err := r.chooseTime(); err != nil {
		return err
	} else if err := r.chooseQueries(ctx); err != nil {
		return err
	}
	prefix := r.entity.Prefix
	request := r.under(prefix)
	request.Project = len(r.queries) == 0
	for rows, err := range r.scan(ctx, request) {
		if err != nil {
			return err
		}
		for _, row := range rows { // one at a time, because a replay is slow and the statement may have a limit
			values, err := r.values(ctx, &row)
			if err != nil {
				return err
			}
			if row.Key = row.Key[len(prefix):]; r.argument.class != 0 {
				row.Position.Index = uint64(r.at.UnixMicro()) // each time gives another row
			}
			if !yield(batch{[]scan.Row{row}, [][]any{values}}, nil) {
				return nil
			}
		}
	}
	return nil
}

func (r *entityReader) chooseTime() error {
	name, ok := r.flagger.names[atSlot], false
	switch {
	case r.argument.class != 0:
		if r.at, ok = parseTime(string(r.argument.bytes)); !ok {
			return notATime(name, r.argument)
		} else if r.at.Unix() < 0 {
			return invalid("%s must be a time from 1970 on", name)
		}
	case r.uses(atSlot):
		return invalid("%s of %s sets the end of the windows, so it needs a condition such as %[1]s = '2024-03-01'",
			name, r.table.Name)
	case r.At != 0:
		r.at = time.UnixMicro(r.At)
	default:
		r.at, r.now = r.Services.Registry.Now(), true
	}
	return nil
}

func (r *entityReader) chooseQueries(ctx context.Context) error {
	served, err := r.servedVersion(ctx)
	if err != nil {
		return err
	}
	for i, q := range r.entity.Queries {
		slot := firstKeySlot + len(r.entity.Key) + i
		if !r.flagger.all && !r.uses(slot) {
			continue
		}
		if !slices.ContainsFunc(served.GetSeries(), func(s *pb.SeriesSpec) bool { return s.Shape.Id == q.Series }) {
			q = appplan.MissingBefore(q, math.MaxInt64)
		}
		r.queries, r.slots = append(r.queries, q), append(r.slots, slot)
	}
	current, err := r.Services.Registry.Load(ctx, r.name()) // a view keeps its statement
	if err != nil {
		return err
	}
	return r.checkLayout(current.Layout(r.entity.GrainName()))
}

// servedVersion returns the version that was active at the time of the scan. Past states lack newer series.
func (r *entityReader) servedVersion(ctx context.Context) (*pb.Version, error) {
	if r.At == 0 || r.At >= r.State.Changed {
		return r.State.Active, nil
	}
	past := &pb.App{}
	request := scan.Request{Source: scan.States, Name: app.RegistryKind, Keys: scan.Key(r.name()), At: r.At}
	for rows, err := range r.scan(ctx, request) {
		if err == nil && len(rows) > 0 {
			err = past.UnmarshalVT(rows[0].Data)
		}
		if err != nil {
			return nil, err
		}
	}
	return past.Active, nil
}

// checkLayout fails if a newer version has dropped a series, which would read as an empty window.
func (r *entityReader) checkLayout(layout *pb.Layout) error {
	dropped := func(q *pb.Query) bool {
		return !slices.ContainsFunc(layout.Shapes, func(s *pb.Shape) bool { return s.Id == q.Series })
	}
	if layout.GetRevision() <= r.State.Revision || !slices.ContainsFunc(r.queries, dropped) {
		return nil
	}
	return &answer.Refusal{Code: codes.Aborted, Reason: AppChanged,
		Message: fmt.Sprintf("a new version of the app %s has replaced features of the query; run it again", r.name())}
}

func (r *entityReader) values(ctx context.Context, row *scan.Row) ([]any, error) {
	key, state := string(row.Key), &pb.Entity{}
	fields, err := r.entity.KeyValues(key[len(r.entity.Prefix):])
	if err != nil { // the grain is from a version with another key
		fields = nil
	}
	values := make([]any, firstKeySlot+len(r.entity.Key)+len(r.entity.Queries))
	values[atSlot] = r.at
	if copy(values[firstKeySlot:], fields); len(r.queries) == 0 {
		return values, nil
	}
	if err := state.UnmarshalVT(row.Data); err != nil {
		return nil, err
	} else if err := aggregate.Unpack(state); err != nil {
		return nil, err
	} else if err := r.checkLayout(state.Layout); err != nil {
		return nil, err
	}
	req := &pb.ReadRequest{Keys: []string{key}, Queries: r.queries, At: r.at.UnixMicro(), Now: r.now}
	if r.now {
		req.At = max(req.At, row.Time)
	}
	features, err := r.Services.Reads.Evaluate(ctx, r.Layout(r.entity.GrainName()), req, state, row.Seq)
	if err != nil {
		return nil, err
	}
	for i, value := range features.Values {
		values[r.slots[i]] = appplan.FromProto(value)
	}
	for _, i := range features.Approximate {
		r.flagger.flag(values, r.slots[i], aggregate.Approximate)
		if r.s.run.Estimated != nil && r.uses(r.slots[i]) && !r.uses(approximateSlot) {
			r.s.run.Estimated(r.table.Name, r.flagger.names[r.slots[i]])
		}
	}
	for _, i := range features.Incomplete {
		precision := aggregate.Incomplete
		if slices.Contains(features.Cut, i) {
			precision = aggregate.Cut
		}
		r.flagger.flag(values, r.slots[i], precision)
	}
	r.flagger.fit(values)
	return values, nil
}
