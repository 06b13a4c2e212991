package trainerkind

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// filledTrainer has examples of random inputs, of which the first tells the positives apart.
func filledTrainer(negatives, positives, inputs, models int) *pb.Trainer {
	s, columns := &pb.Trainer{Training: &pb.Training{}, Sample: &fraudv1.Trainer{}}, make([]uint32, inputs)
	random := rand.New(rand.NewPCG(1, 1))
	for i := range negatives + positives {
		e := &fraudv1.Example{Id: uint64(i), Weight: 1, Label: fraudv1.Label_LABEL_GENUINE}
		for column := range columns {
			value := random.Float32()
			if columns[column] = uint32(column); column == 0 && i >= negatives {
				value += 0.5
			}
			if column == 1 { // it drifts
				value += float32(i) / float32(negatives)
			}
			e.Features = binary.LittleEndian.AppendUint32(e.Features, uint32(column))
			e.Features = binary.LittleEndian.AppendUint32(e.Features, math.Float32bits(value))
		}
		if i < negatives {
			s.Sample.Charges = append(s.Sample.Charges, e)
		} else {
			s.Sample.Frauds = append(s.Sample.Frauds, e)
		}
	}
	for i := range models {
		s.Training.Models = append(s.Training.Models, &pb.Model{Name: fmt.Sprint(i), Columns: columns[:inputs-i]})
	}
	return s
}

// runTrainer runs the turn of a message, and returns the models that have been trained, if any.
func runTrainer(t testing.TB, s *pb.Trainer, e proto.Message) []*pb.KeptModel {
	handler, _ := Kind.MustDefine().Event(string(proto.MessageName(e)))
	out := new(grains.Runner).Run(handler, grains.Input{Grain: grains.Ref{Kind: app.LearnerKind, Key: "shop/1"}, Seq: 1,
		Reads: &grains.TurnReads{}}, s, e)
	if out.Err != nil {
		t.Fatal(out.Err)
	}
	return s.Rollout.Candidates
}

func TestLargeTrainingTakesSeveralTurns(t *testing.T) {
	s := filledTrainer(2000, 1000, 70, 2)
	training := s.Training
	s.Training = nil
	offline := proto.CloneOf(s)
	offline.Offline = true
	want, got, turns := runTrainer(t, offline, training), runTrainer(t, s, training), 1

	// The running training keeps its examples and models, and the next one follows it.
	s.Sample.Charges = s.Sample.Charges[500:]
	runTrainer(t, s, &pb.Training{Models: training.Models, After: 1})
	for ; got == nil && turns < 100; turns++ {
		snapshot, _ := s.MarshalVT() // as after a failover
		if s = (&pb.Trainer{}); s.UnmarshalVT(snapshot) != nil {
			t.Fatal("the snapshot cannot be decoded")
		}
		got = runTrainer(t, s, &pb.Fit{})
	}
	if turns != 6 || len(got) != 2 || got[0].Training != 1 || len(s.Fitting.GetWeights()) != 2500 {
		t.Fatalf("got %d models after %d turns, and then a training of %d", len(got), turns, len(s.Fitting.GetWeights()))
	}
	for i, m := range got {
		near := func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-5 }
		if !slices.Equal(m.Columns, want[i].Columns) || !slices.Equal(m.Trees.Thresholds, want[i].Trees.Thresholds) ||
			!slices.EqualFunc(m.Trees.Values, want[i].Trees.Values, near) {
			t.Errorf("model %d differs from that of one turn", i)
		}
	}
}

func TestTrainingInStepsReachesTheModels(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine(), Models.MustDefine(), registrykind.Kind.MustDefine())
	publish := func(e proto.Message) {
		t.Helper()
		_, err := c.Publish(app.LearnerKind+"/shop/1", grainstest.Event{Message: e})
		if err != nil {
			t.Fatal(err)
		}
	}
	s := filledTrainer(2000, 300, 70, 1)
	for _, e := range slices.Concat(s.Sample.Charges, s.Sample.Frauds) {
		if e.Importance = 1; e.Id >= 2000 {
			e.Label = fraudv1.Label_LABEL_FRAUD
		}
		publish(&pb.Offer{Example: e})
	}
	publish(s.Training)
	held := func() int { return len(c.State(app.ModelGrain("shop/1")).(*pb.Models).Models) }
	before := held()
	if c.Advance(time.Minute); before != 0 || held() != 1 {
		t.Errorf("%d models at once, and %d later", before, held())
	}
}
