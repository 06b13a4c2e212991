package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps/analyze/monitor"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const hourly = "n: {count: sale, over: 1h}"

// burstApp can tell frauds only by a card's count.
func burstApp(features string) string {
	return `
app: a
edition: 2
events:
  sale: {id: id, time: at, fields: {id: string, at: time, card: string, cents: int}}
entities:
  card: {key: card, features: {` + features + `}}
labels: {fraud: {of: sale, otherwise: false, after: 1d}}
models: {risk: {learn: fraud}}
decide:
  sale: {rules: [{name: risky, when: risk >= 0.8, then: decline}]}
`
}

// bursts returns single sales, and a burst of eight among every 25. Its third and later sales are frauds.
func bursts(from, to int) (sales, labels []string) {
	for i := from; i < to; i++ {
		for k := 0; k == 0 || i%25 == 0 && k < 8; k++ {
			at := salesStart + 2500*i + 20*k
			sales = append(sales, fmt.Sprintf(`{"id":"%d-%d","at":%d,"card":"%d","cents":%d}`, i, k, at, i%97, i%7))
			if k >= 2 {
				labels = append(labels, fmt.Sprintf(`{"id":"%d-%d","at":%d,"value":true}`, i, k, at+3600))
			}
		}
	}
	return sales, labels
}

func (r *rig) loadBursts(from, to int) {
	sales, labels := bursts(from, to)
	r.sendHistory("sale", sales...)
	r.sendHistory("fraud_label", labels...)
}

// newBurstRig has a history, and a card that is in a burst now.
func newBurstRig(t *testing.T, features string) *rig {
	r := newLabelRig(t, 2, burstApp(features))
	r.loadBursts(0, 500)
	r.startBurst()
	return r
}

func (r *rig) startBurst() {
	for k := range 5 {
		r.decide(fmt.Sprintf(`{"id":"now-%d","card":"burst","cents":1}`, k))
	}
	time.Sleep(time.Minute) // for the last training
}

// outcomes returns those of the burst and of a single sale.
func (r *rig) outcomes() (outcomes string) {
	r.t.Helper()
	for _, card := range []string{"burst", "calm"} {
		res, err := r.Reads.Preview(r.t.Context(),
			&appv1.PreviewEventRequest{App: "a", Event: "sale", Json: fmt.Sprintf(`{"card":%q,"cents":1}`, card)})
		r.must(err)
		outcomes += res.Decision.Outcome + " "
	}
	return outcomes
}

func (r *rig) wantBurstsDeclined(when string) {
	r.t.Helper()
	if got := r.outcomes(); got != "decline approve " {
		r.t.Fatalf("%s, a burst and a single sale get %swith %v", when, got, r.trainings())
	}
}

func (r *rig) trainer() *pb.Trainer {
	v, s := r.app().State.Active, &pb.Trainer{}
	r.must(r.Grains.Get(r.t.Context(), registry.TrainerOf(v, v.Spec.Models[0]).String(), s))
	return s
}

func TestModelSurvivesAnEditOfItsInput(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newBurstRig(t, hourly)
		r.wantBurstsDeclined("before the edit")
		r.apply(burstApp("n: {count: sale, over: 90m}"))
		ready, err := r.Retrain.Prepare(t.Context(), r.app())
		if !ready {
			t.Fatalf("the model is not ready: %v", err)
		}
		r.wantBurstsDeclined("while its successor waits for the activation")
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		r.fill(nil)
		r.wantBurstsDeclined("at the activation")
		r.change(burstApp(hourly))
		r.wantBurstsDeclined("after the rollback")
	})
}

func TestNewInputHelpsAtOnce(t *testing.T) {
	const useless, list = "most: {max: sale.cents, over: 1s}", "last: {last: sale.card, n: 3, over: 1h}"
	for name, files := range map[string][2]string{
		"feature":       {burstApp(useless), burstApp(useless + ", " + hourly)},
		"derived value": {burstApp(list), burstApp(list) + "derive: {recent: 'has(card.last) ? size(card.last) : 0'}"},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 2, files[0])
			r.loadBursts(0, 500)
			r.startBurst()
			if got := r.outcomes(); got != "approve approve " {
				t.Fatalf("before the edit, got %s", got)
			}
			r.apply(files[1])
			if r.app().Pending == nil {
				t.Fatal("the version is active without a training")
			}
			r.fill(nil)
			r.wantBurstsDeclined("at the activation")
		})
	}
}

func TestLateLabelsGetTheNewInputs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newBurstRig(t, hourly)
		sales, labels := bursts(500, 550)
		r.sendHistory("sale", sales...)
		r.change(burstApp("n: {count: sale, over: 90m}"))
		usable := func() int {
			s := r.trainer()
			return len(trainerkind.Selector(s).OnlyUsable(s.Sample.Frauds))
		}
		before := usable()
		r.sendAs("fraud_label", true, labels...)
		time.Sleep(time.Minute)
		if usable() != before {
			t.Error("examples without the new input are trained on")
		}
		r.must(r.Retrain.Update(t.Context(), "a"))
		if got := usable() - before; got == 0 || usable() != len(r.trainer().Sample.Frauds) {
			t.Errorf("only %d of the late examples have the new input", got)
		}
		time.Sleep(time.Minute)
		r.wantBurstsDeclined("after the late labels")
	})
}

// blockRemoval applies a file without the model's only useful input, and returns the problem that this raises.
func (r *rig) blockRemoval(source string) problem.Problem {
	r.t.Helper()
	r.apply(source)
	for _, p := range r.parts() {
		r.must(r.run(p, nil))
	}
	m := &monitor.FaultMonitor{Service: r.Monitor, Problems: &problem.Board{}, Selects: func(string) bool { return true }}
	m.Check(r.t.Context())
	if r.app().Pending == nil || len(m.Problems.List()) != 1 {
		r.t.Fatalf("the version is not blocked: %v, %v", m.Problems.List(), r.trainings())
	}
	r.wantBurstsDeclined("while the version is blocked")
	return m.Problems.List()[0]
}

func TestBlindSuccessorKeepsItsVersionPending(t *testing.T) {
	runInBubble(t, "accepted", func(t *testing.T) {
		r := newBurstRig(t, hourly)
		p, h := r.blockRemoval(burstApp("most: {max: sale.cents, over: 1s}")), r.trainings()
		newest := h.Trainings[len(h.Trainings)-1].Number
		if !strings.Contains(p.Message, "card.n") || !strings.HasSuffix(p.Remedy, fmt.Sprint("accept a risk ", newest)) {
			t.Errorf("got %v", p)
		}
		_, err := r.Monitor.AcceptTraining(t.Context(),
			&appv1.AcceptTrainingRequest{App: "a", Model: "risk", Training: newest})
		r.must(err)
		r.wantBurstsDeclined("until the activation")
		r.fill(nil)
		if got := r.outcomes(); got != "approve approve " {
			t.Errorf("the accepted training gives %s", got)
		}
	})
	runInBubble(t, "withdrawn", func(t *testing.T) {
		r := newBurstRig(t, hourly)
		r.blockRemoval(strings.Replace(burstApp(hourly), "learn: fraud", "learn: fraud, inputs: [cents]", 1))
		r.apply(burstApp(hourly))
		testkit.Eventually(t, "the end of the hold", func() bool { return r.trainings().HoldReason == "" })
		r.wantBurstsDeclined("with the earlier file")
	})
}

func TestSupplyForAReplacedVersionIsUndone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newBurstRig(t, hourly)
		r.apply(burstApp("n: {count: sale, over: 90m}"))
		replaced, want := r.app(), r.trainer().Training.String()
		r.apply(burstApp(hourly))
		_, err := r.Retrain.Prepare(t.Context(), replaced)
		r.must(err)
		time.Sleep(time.Minute)
		if got := r.trainer().Training.String(); got != want {
			t.Errorf("the trainer has %s, want %s", got, want)
		}
		r.wantBurstsDeclined("after the late supply")
	})
}

func TestModelLearnsFromHistoryThatFollowsLiveEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, burstApp(hourly))
		for card := range 97 {
			r.decide(fmt.Sprintf(`{"id":"live-%d","card":"%[1]d","cents":1}`, card))
		}
		r.loadBursts(0, 500)
		r.startBurst()
		r.must(r.Retrain.Update(t.Context(), "a"))
		time.Sleep(time.Minute)
		r.wantBurstsDeclined("after the import")
	})
}
