package backtest

import (
	"testing"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestTrainerLearnsALiveLabelOnlyOnceItHasArrived(t *testing.T) {
	s, err := spec.Parse(`
app: a
events: {pay: {fields: {id: string, cents: int}, id: id}}
labels: {fraud: {of: pay, otherwise: false}}
entities: {one: {key: id, features: {n: {count: pay}}}}
models: {risk: {learn: fraud}}
decide: {pay: {rules: []}}`)
	if err != nil {
		t.Fatal(err)
	}
	p, err := plan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	const paid, dated, arrived = 1000, 2000, 5000
	for history, due := range map[bool]int64{true: dated, false: arrived} {
		label := p.Active.Label("fraud")
		learner := newTrainer(&Query{App: p}, label)
		row := &training.Row{Event: training.Event{Arrived: paid, History: history}, ID: "1", Time: paid,
			Changes: []*pb.Label{{Id: label.Id, Value: true, Time: dated, Arrived: arrived}}}
		row.Reset(p.Active.Event("pay"), plan.Row{"1", int64(5), int64(0)})
		learner.byArrival = true
		learner.add(p.Active.Event("pay"), row, nil, 0)
		if !history {
			learner.advance(2*arrived, arrived-1, true) // a row from a clock that is ahead
		}
		for want, until := range []int64{due - 1, due} {
			learner.advance(until, arrived, true)
			if got := len(learner.state.Sample.Frauds); got != want {
				t.Errorf("history %t: %d frauds are known at %d, want %d", history, got, until, want)
			}
		}
	}
}
