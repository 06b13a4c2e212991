package stats

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/trees"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// maxSampleValues bounds the time for which [Sample] holds up its shard, and the size of its response.
const maxSampleValues = 128 << 10

// Columns returns the ids of a learnt model's inputs, and nil for an imported model.
func (m *Model) Columns() (ids []uint32) {
	if m.Label == "" {
		return nil
	}
	for _, name := range m.Inputs {
		if id := spec.Find(m.Event.Columns, name).ID; !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Sample runs on a trainer's shard, and does not modify the state.
func Sample(state *pb.Trainer, req *pb.SampleRequest) (res *pb.SampleResponse, err error) {
	learner, sample := trainerkind.Selector(state), cmp.Or(state.Sample, &fraudv1.Trainer{})
	res = &pb.SampleResponse{Maturity: learn.Maturity(sample)}
	res.Status, err = learner.Status(nil, sample, &fraudv1.GetStatus{})
	examples := learner.OnlyUsable(sample.Charges)
	if len(req.Columns) == 0 || len(examples) == 0 {
		return res, err
	}
	read, room := plan.ExampleReader(req.Columns), max(1, maxSampleValues/2/len(req.Columns))
	take := func(part []*fraudv1.Example) {
		for i, step := 0, 1+len(part)/room; i < len(part); i += step {
			res.Weights = append(res.Weights, part[i].Weight*float32(step))
			res.Values, res.Times = append(res.Values, read(part[i].Features)...), append(res.Times, part[i].AtMicros)
		}
	}
	split := len(examples) * 4 / 5
	take(examples[:split])
	res.Recent, res.RecentTime = uint32(len(res.Weights)), examples[split].AtMicros
	take(examples[split:])
	return res, err
}

func trainerOf(sample *pb.SampleResponse) *appv1.TrainerStats {
	s := sample.Status
	out := &appv1.TrainerStats{Trainings: int64(s.ModelVersion), Positives: int64(s.Frauds), Negatives: int64(s.Genuine),
		MinPositives: int64(s.MinFrauds), MinNegatives: int64(s.MinGenuine), Waiting: int64(s.Waiting),
		WaitingPositives: int64(s.WaitingFrauds), MaturitySeconds: float64(sample.Maturity) / 1e6}
	if s.ModelVersion > 0 {
		out.TrainTime = timestamppb.New(time.UnixMicro(s.TrainedAtMicros))
	}
	if len(sample.Weights) > 0 {
		out.RecentTime = timestamppb.New(time.UnixMicro(sample.RecentTime))
	}
	return out
}

func (m *Model) inputs(trained *pb.Model, s *sample) (all []*appv1.InputStats) {
	shares := s.importance(trained)
	for c, id := range s.columns {
		all = append(all, &appv1.InputStats{Input: m.Event.Columns[m.Event.ColumnByID(id)].Name, Importance: shares[id],
			Drift: s.inputDrift(c)})
	}
	slices.SortStableFunc(all, func(a, b *appv1.InputStats) int { return cmp.Compare(b.Importance, a.Importance) })
	return all
}

// sample is a trainer's examples with the inputs of one model.
type sample struct {
	*pb.SampleResponse
	columns []uint32
	warmUps []warmUp
}

func (s *sample) value(row, column int) float64 { return float64(s.Values[row*len(s.columns)+column]) }

// scorer returns a function that scores an example, with the effects of the model's inputs. The model may be that of an
// earlier version. The columns that uses refuses count as missing.
func (s *sample) scorer(trained *pb.Model, uses func(column int) bool) func(row int) (float64, []float64) {
	n := len(trained.Columns)
	indexes, inputs, effects := make([]int, n), make([]float64, n), make([]float64, n)
	for i, id := range trained.Columns {
		if indexes[i] = slices.Index(s.columns, id); indexes[i] >= 0 && !uses(indexes[i]) {
			indexes[i] = -1
		}
	}
	return func(row int) (float64, []float64) {
		for i, c := range indexes {
			if inputs[i], effects[i] = math.NaN(), 0; c >= 0 {
				inputs[i] = s.value(row, c)
			}
		}
		return trees.Score(trained.Trees, inputs, effects), effects
	}
}

// importance returns each column's share of the absolute effects.
func (s *sample) importance(trained *pb.Model) map[uint32]float64 {
	if trained == nil {
		return nil
	}
	score, sums, total := s.scorer(trained, func(int) bool { return true }), make([]float64, len(trained.Columns)), 0.0
	for row, weight := range s.Weights {
		_, effects := score(row)
		for i, effect := range effects {
			effect = math.Abs(effect) * float64(weight)
			sums[i], total = sums[i]+effect, total+effect
		}
	}
	shares := map[uint32]float64{}
	for i, id := range trained.Columns {
		shares[id] = sums[i] / cmp.Or(total, 1)
	}
	return shares
}
