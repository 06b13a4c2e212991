package plan

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const heldOut = `
app: a
edition: 2
events: {e: {fields: {id: string, card: string, cents: int}, id: id}}
labels: {fraud: {of: e, otherwise: false}}
entities: {card: {key: card, features: {n: {count: e}}}}
models: {risk: {learn: fraud}}
decide:
  e:
    holdout: 0.1
    rules:
      - {name: starter, when: "!has(risk) && cents > 50", then: decline}
      - {name: model, when: risk > 0.8 || cents < 0, then: decline}
      - {name: limit, when: cents > 1000, then: decline}
      - {name: large, when: cents > 100, then: review}
`

// decideMany counts the results of 10,000 ids.
func decideMany(e *Event, cents int64, in Input) map[string]int {
	counts := map[string]int{}
	for i := range 10_000 {
		in.ID = strconv.Itoa(i)
		in.Row, in.Precisions = Row{in.ID, "c", cents, int64(0)}, make([]aggregate.Precision, 4)
		counts[summary(e.Decider.Decide(in))]++
	}
	return counts
}

func summary(d *appv1.Decision) string {
	text := d.Outcome + "/" + d.Rule
	if d.Stopped {
		text += " stopped"
	}
	if h := d.Holdout; h != nil {
		text += fmt.Sprint(" for ", h.Weight, " ", h.Outcome, "/", h.Rule)
	}
	return text
}

func TestHoldoutSparesOnlyTheStopsOfModels(t *testing.T) {
	e := compileText(t, heldOut).Event("e")
	sure := []*pb.Model{{Trees: &treesv1.Ensemble{Bias: 0.9}}}
	blocked := ListsAt(&pb.Lists{Lists: []*pb.ListedKeys{
		{Name: "card", Keys: []string{"c"}, Blocked: []bool{true}, Until: []int64{0}}}}, 0)
	for name, c := range map[string]struct {
		cents        int64
		in           Input
		most, spared string
	}{
		"a model's stop":     {1, Input{Models: sure}, "decline/model stopped", "approve/ for 10 decline/model"},
		"a later review":     {200, Input{Models: sure}, "decline/model stopped", "review/large for 10 decline/model"},
		"a later stop":       {2000, Input{Models: sure}, "decline/model stopped", ""},
		"a limit beside it":  {-1, Input{Models: sure}, "decline/model stopped", ""},
		"an untrained model": {60, Input{Models: []*pb.Model{nil}}, "decline/starter stopped", ""},
		"a blocked key":      {1, Input{Models: sure, Lists: blocked}, "decline/block_list stopped", ""},
		"history":            {1, Input{Models: sure, History: true}, "decline/model", ""},
	} {
		counts := decideMany(e, c.cents, c.in)
		spared := counts[c.spared]
		if counts[c.most]+spared != 10_000 || c.spared != "" && (spared < 900 || spared > 1100) {
			t.Errorf("%s: got %v", name, counts)
		}
	}
}

func TestStopsNameTheOutcomesWithoutLabels(t *testing.T) {
	for stops, want := range map[string][2]bool{
		"blocked: deny": {false, true}, "stops: [review]": {true, false}, "stops: []": {false, false},
	} {
		e := compileText(t, strings.Replace(heldOut, "holdout: 0.1", stops, 1)).Event("e")
		in := Input{Models: []*pb.Model{{Trees: &treesv1.Ensemble{}}}}
		review := decideMany(e, 200, in)["review/large stopped"] > 0
		decline := decideMany(e, 2000, in)["decline/limit stopped"] > 0
		if got := [2]bool{review, decline}; got != want {
			t.Errorf("%s: review and decline are stops: %v, want %v", stops, got, want)
		}
	}
}
