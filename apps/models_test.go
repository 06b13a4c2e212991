package apps_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps/analyze/monitor"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const guardedApp = `
app: a
edition: 2
events:
  sale: {id: id, time: at, fields: {id: string, at: time, card: string, cents: int}}
entities:
  card: {key: card, features: {n: {count: sale}}}
labels: {fraud: {of: sale, otherwise: false, after: 1h}}
models: {risk: {learn: fraud, inputs: [cents]}}
decide:
  sale: {rules: [{name: risky, when: risk >= 0.5, then: decline}]}
`

// newMislabelledRig learns that large sales are fraud, and then imports labels that condemn the small ones too.
func newMislabelledRig(t *testing.T) *rig {
	r := newLabelRig(t, 2, guardedApp)
	var wrong []string
	for batch := range 6 {
		var sales, labels []string
		for id := batch * 100; id < batch*100+100; id++ {
			at, cents := salesStart+3600*id, id%10
			sales = append(sales, fmt.Sprintf(`{"id":"%d","at":%d,"card":"%d","cents":%d}`, id, at, id%50, cents))
			label := fmt.Sprintf(`{"id":"%d","at":%d,"value":true}`, id, at+3600)
			if cents == 9 {
				labels = append(labels, label)
			} else if cents < 4 {
				wrong = append(wrong, label)
			}
		}
		r.sendHistory("sale", sales...)
		r.sendHistory("fraud_label", labels...)
	}
	_, err := r.Send(t.Context(),
		&appv1.SendEventsRequest{App: "a", Event: "fraud_label", Events: wrong, WaitAll: true, ImportId: "wrong"})
	r.must(err)
	r.awaitModel(1, "approve")
	return r
}

// awaitModel waits for a number of problems, and for the outcome of a small sale.
func (r *rig) awaitModel(problems int, small string) {
	r.t.Helper()
	m := &monitor.FaultMonitor{Service: r.Monitor, Problems: &problem.Board{}, Selects: func(string) bool { return true }}
	outcome := func(cents int) string {
		req := &appv1.PreviewEventRequest{App: "a", Event: "sale", Json: fmt.Sprintf(`{"card":"1","cents":%d}`, cents)}
		res, err := r.Reads.Preview(r.t.Context(), req)
		r.must(err)
		return res.Decision.Outcome
	}
	testkit.SucceedsSoon(r.t, func() error {
		m.Check(r.t.Context())
		if len(m.Problems.List()) != problems || outcome(1) != small || outcome(9) != "decline" {
			return fmt.Errorf("got %v, %s and %s with %v", m.Problems.List(), outcome(1), outcome(9), r.trainings())
		}
		return nil
	})
}

func (r *rig) trainings() *appv1.ModelHistory {
	res, err := r.Monitor.Stats(r.t.Context(), &appv1.GetAppStatsRequest{App: "a"})
	r.must(err)
	return res.Models[0].History
}

func TestWrongLabelsAreHeldUntilTheyAreUndone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newMislabelledRig(t)
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		r.awaitModel(1, "approve")
		req := &appv1.UndoImportRequest{App: "a", ImportId: "wrong"}
		for more := true; more; more = len(req.PageToken) > 0 {
			res, err := r.Retractions.UndoImport(r.t.Context(), req)
			r.must(err)
			req.PageToken = res.NextPageToken
		}
		r.awaitModel(0, "approve")
	})
}

func TestAcceptAndPinChooseTheTraining(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newMislabelledRig(t)
		h := r.trainings()
		req := &appv1.AcceptTrainingRequest{App: "a", Model: "risk", Training: h.Trainings[len(h.Trainings)-1].Number}
		_, err := r.Monitor.AcceptTraining(t.Context(), req)
		r.must(err)
		r.awaitModel(0, "decline")

		pinned := func(input string, number uint32) string {
			return strings.Replace(guardedApp, "[cents]", fmt.Sprintf("[%s], pin: %d", input, number), 1)
		}
		r.apply(pinned("cents", h.Live))
		r.awaitModel(0, "approve")
		_, err = r.Monitor.AcceptTraining(t.Context(), req)
		if !strings.Contains(fmt.Sprint(err), "pinned") {
			t.Errorf("accepting a training of a pinned model: got %v", err)
		}
		for _, source := range []string{pinned("cents", 999), pinned("card.n", h.Live)} {
			file, err := r.Registry.Parse(t.Context(), source, nil, registry.Anyone)
			r.must(err)
			_, err = r.Registry.Apply(t.Context(), file, false, "")
			if err == nil || answer.Of(err).Reason != registry.UnknownTraining {
				t.Errorf("got %v for %s", err, source)
			}
		}
	})
}
