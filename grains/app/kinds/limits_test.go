package kinds

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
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
	c.publish(app.ModelGrain("shop/digest"), grainstest.Event{Message: &pb.SetModels{Models: []*pb.Model{{Trees: model}}}})
	c.publish(app.RegistryGrain("shop"), grainstest.Event{Message: &pb.Apply{Spec: s}})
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
