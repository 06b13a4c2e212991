package trainerkind

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/boost"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// A shard runs one turn at a time, so a large training takes many turns. Work counts the values that a tree may read.
const (
	// turnWork takes about a tenth of a second.
	turnWork = 16_000_000
	// binningTrees is the work of binning a column, in trees. rowInputs is what a tree spends on each row, in inputs.
	binningTrees, rowInputs = 40, 16
	// fitPause leaves the shard to its other grains.
	fitPause = 20 * time.Millisecond
)

// fitsTurn reports whether a training of all the sample's examples is small enough for one turn.
func fitsTurn(s *pb.Trainer) bool {
	work := 0
	for _, m := range s.Training.GetModels() {
		work += len(m.Columns)*binningTrees + (len(m.Columns)+rowInputs)*eval.Learner.Trees.Trees
	}
	return work*(len(s.Sample.Charges)+len(s.Sample.Frauds)+len(s.Sample.Retained)) <= turnWork
}

func startFitting(t learn.Turn, s *pb.Trainer) {
	examples, rows := Selector(s).Rows(s.Sample)
	f := &pb.Fitting{}
	var ids []uint32
	for _, m := range s.Training.Models {
		model := &pb.FittingModel{Name: m.Name, Ids: m.Columns}
		for _, id := range m.Columns {
			if !slices.Contains(ids, id) {
				ids, f.Columns = append(ids, id), append(f.Columns, &pb.FittingColumn{Values: make([]float32, len(rows))})
			}
			model.Columns = append(model.Columns, uint32(slices.Index(ids, id)))
		}
		f.Models = append(f.Models, model)
	}
	read := plan.ExampleReader(ids)
	for i, row := range rows {
		if f.Weights = append(f.Weights, row.Weight); row.Positive {
			f.Positives++
		}
		if s.WeighsYoung {
			f.Unreported = append(f.Unreported, row.Unreported)
		}
		for c, value := range read(examples[i].Features) {
			f.Columns[c].Values[i] = value
		}
	}
	for c, drifts := range Selector(s).Drifting(s.Sample, read) {
		f.Columns[c].Drifts = drifts
	}
	s.Fitting = f
	t.After(fitPause, &pb.FitDue{})
}

// fitDue exists because the turn of a reminder has no value.
func fitDue(t *grains.Turn, _ *pb.Trainer, _ *pb.FitDue) error {
	t.Send(t.Grain().String(), &pb.Fit{})
	return nil
}

func noLookups(string, *pb.Fit) []grains.Lookup { return nil }

// unfinished returns the first model that lacks trees, or nil.
func unfinished(f *pb.Fitting) *pb.FittingModel {
	for _, m := range f.Models {
		if len(m.Trees.GetRoots()) < eval.Learner.Trees.Trees {
			return m
		}
	}
	return nil
}

func fitNext(_ *grains.Reader, s *pb.Trainer, _ *pb.Fit) (*pb.Fitted, error) {
	f, next := s.Fitting, &pb.Fitted{}
	if f == nil {
		return nil, grains.Reject("the trainer was deleted during its training")
	}
	if rest := f.Columns[f.Binned:]; len(rest) > 0 {
		for _, c := range rest[:min(len(rest), max(1, turnWork/binningTrees/len(f.Weights)))] {
			next.Columns = append(next.Columns, &pb.FittingColumn{Edges: boost.Edges(c.Values)})
		}
		return next, nil
	}
	m, rows, params := unfinished(f), make([]boost.Row, len(f.Weights)), eval.Learner.Trees
	for i, weight := range f.Weights {
		rows[i] = boost.Row{Positive: i < int(f.Positives), Weight: weight}
	}
	for i, unreported := range f.Unreported {
		rows[i].Unreported = unreported
	}
	columns := make([]boost.Column, len(m.Columns))
	for i, c := range m.Columns {
		columns[i] = boost.Column{Edges: f.Columns[c].Edges, Bins: f.Columns[c].Bins}
		params.Drifting = append(params.Drifting, f.Columns[c].Drifts)
	}
	next.Trees = proto.CloneOf(cmp.Or(m.Trees, &fraudv1.Model{}))
	params.Trees = min(params.Trees, len(next.Trees.Roots)+max(1, turnWork/len(rows)/(len(columns)+rowInputs)))
	boost.Extend(next.Trees, rows, columns, params)
	return next, nil
}

func addFitted(t *grains.Turn, s *pb.Trainer, _ *pb.Fit, next *pb.Fitted) error {
	f := s.Fitting
	for _, c := range next.Columns {
		column := f.Columns[f.Binned]
		column.Edges, column.Bins, column.Values = c.Edges, boost.Bins(column.Values, c.Edges), nil
		f.Binned++
	}
	if next.Trees != nil {
		unfinished(f).Trees = next.Trees
	}
	if unfinished(f) != nil {
		t.After(fitPause, &pb.FitDue{})
		return nil
	}
	var trained []*pb.KeptModel
	for _, m := range f.Models {
		trained = append(trained,
			&pb.KeptModel{Name: m.Name, Training: uint32(s.Sample.ModelVersion), Columns: m.Ids, Trees: m.Trees})
	}
	finishTraining(t, t.Key(), s, trained)
	s.Fitting = nil
	if f.Again {
		Learner(t.Key(), s).Retrain(t, s.Sample)
	}
	return nil
}
