package app

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// longName has the 64 characters that a name may have, less room for a suffix.
func longName(prefix string, n int) string { return fmt.Sprintf("%s%057d", prefix, n) }

// largestApp has the most of all that a turn journals. Each feature has its own series.
func largestApp() string {
	var b strings.Builder
	lines := func(n int, line func(i int) string) {
		for i := range n {
			b.WriteString(line(i))
		}
	}
	b.WriteString("app: shop\nevents:\n  sale:\n    id: id\n    fields: {id: string, key: string, text: string")
	const numbers = 200
	lines(numbers, func(i int) string { return fmt.Sprintf(", n%d: double", i) })
	lines(spec.MaxSources, func(i int) string { return fmt.Sprintf(", t%d: string", i) })
	b.WriteString("}\nentities:\n")
	const each, texts = spec.MaxAppFeatures / spec.MaxEntities, spec.MaxTextFeatures / spec.MaxEntities
	lines(spec.MaxEntities*each, func(i int) (line string) {
		if i%each == 0 {
			line = fmt.Sprintf("  e%d:\n    key: key\n    features:\n", i/each)
		}
		if i%each < texts {
			return line + fmt.Sprintf("      f%d: {last: sale.t%d, n: 2}\n", i, i%each)
		}
		return line + fmt.Sprintf("      f%d: {max: sale.n%d, over: 1d}\n", i, i%each)
	})
	b.WriteString("derive:\n")
	lines(spec.MaxDerived, func(i int) string { return fmt.Sprintf("  d%d: t0\n", i) })
	b.WriteString("labels:\n")
	lines(spec.MaxLabels, func(i int) string {
		return fmt.Sprintf("  %s: {of: sale, by: [sale.t0, sale.t1, sale.t2, sale.t3, sale.t4, sale.t5, sale.t6, sale.t7]}\n",
			longName("l", i))
	})
	b.WriteString("models:\n")
	lines(spec.MaxModels, func(i int) string { return fmt.Sprintf("  %s: {file: m.json}\n", longName("m", i)) })
	b.WriteString("decide:\n  sale:\n    rules:\n")
	lines(spec.MaxRules, func(i int) string {
		return fmt.Sprintf("      - {name: %s, when: n0 > 0, then: decline}\n", longName("r", i))
	})
	return b.String()
}

// The cluster fails the test if a turn exceeds its value size, lookups or effects.
func TestLargestAppFitsATurn(t *testing.T) {
	model := &treesv1.Ensemble{Inputs: []*treesv1.Input{{Name: "text", Categories: []string{"a"}}}, Roots: []uint32{0},
		Children: []uint32{1, 0, 0}, Tested: make([]uint32, 3), Thresholds: make([]float64, 3),
		Values: []float64{0, 1, 2}, Flags: make([]byte, 3)}
	s, err := spec.ParseWith(largestApp(), func(string, string) (string, []*treesv1.Input, error) {
		return "digest", model.Inputs, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	c := newMemoryCluster(t)
	c.publish(ModelGrain("shop/digest"), grainstest.Event{Message: &pb.SetModels{Models: []*pb.Model{{Trees: model}}}})
	c.publish(RegistryGrain("shop"), grainstest.Event{Message: &pb.Apply{Spec: s}})
	key := strings.Repeat("k", grains.MaxKeyBytes-len("shop/e15/"))
	for n := range 3 {
		json := fmt.Sprintf(`{"id":"%0*d","key":%q`, plan.MaxIDBytes, n, key)
		for i := range 200 {
			json += fmt.Sprintf(`,"n%d":0.1`, i)
		}
		for i := range spec.MaxSources {
			json += fmt.Sprintf(`,"t%d":"%0*d"`, i, aggregate.MaxTextBytes, i+10)
		}
		json += fmt.Sprintf(`,"text":%q}`, strings.Repeat("x", plan.MaxEventBytes-len(json)-11))
		// A new owner also journals its layout.
		d := c.store(fmt.Sprintf("e%d/%s", n, key), "sale", json).Judgment.Decision
		if len(d.Unavailable) > 0 || len(d.Matched) != spec.MaxRules || len(d.Contributions) != spec.MaxModels {
			t.Errorf("unavailable: %v; %d rules matched; %d contributions", d.Unavailable, len(d.Matched), len(d.Contributions))
		}
	}
}

func TestTrainingIsBounded(t *testing.T) {
	source := "app: shop\nevents: {sale: {fields: {card: string"
	for i := range spec.MaxLearntInputs - 1 {
		source += fmt.Sprintf(", n%d: int", i)
	}
	source += "}}}\nentities: {card: {key: card, features: {n: {count: sale}}}}\nlabels: {fraud: {of: sale}}\n" +
		"decide: {sale: {otherwise: approve}}\nmodels:\n  a: {learn: fraud}\n  b: {learn: fraud}\n"
	if _, err := spec.Parse(source); err != nil {
		t.Fatal(err)
	}
	_, err := spec.Parse(source + "  c: {learn: fraud, inputs: [n0]}\n")
	if err == nil || !strings.Contains(err.Error(), "513 inputs in all") {
		t.Errorf("got %v", err)
	}
}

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
	handler, _ := trainer.MustDefine().Event(string(proto.MessageName(e)))
	out := new(grains.Runner).Run(handler, grains.Input{Grain: grains.Ref{Kind: LearnerKind, Key: "shop/1"}, Seq: 1,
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
	c, s := newMemoryCluster(t), filledTrainer(2000, 300, 70, 1)
	for _, e := range slices.Concat(s.Sample.Charges, s.Sample.Frauds) {
		if e.Importance = 1; e.Id >= 2000 {
			e.Label = fraudv1.Label_LABEL_FRAUD
		}
		c.publish(LearnerKind+"/shop/1", grainstest.Event{Message: &pb.Offer{Example: e}})
	}
	c.publish(LearnerKind+"/shop/1", grainstest.Event{Message: s.Training})
	held := func() int { return len(c.State(ModelGrain("shop/1")).(*pb.Models).Models) }
	before := held()
	if c.Advance(time.Minute); before != 0 || held() != 1 {
		t.Errorf("%d models at once, and %d later", before, held())
	}
}
