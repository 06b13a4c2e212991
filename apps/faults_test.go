package apps_test

import (
	"slices"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/monitor"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (r *rig) sendAndReport(n int, event string) *appv1.GetAppStatsResponse {
	r.send(slices.Repeat([]string{event}, n)...)
	r.Monitor.ReportFaults(r.t.Context())
	res, err := r.Monitor.Stats(r.t.Context(), &appv1.GetAppStatsRequest{App: "a"})
	r.must(err)
	return res
}

func TestFaultsCostOneRecordPerReport(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.sendAndReport(500, sale(1, 1))
		r.sendAndReport(500, `{"card":"1"}`)
		r.Monitor.ReportFaults(t.Context())
		get, err := r.Grains.StartGet(t.Context(), app.FaultsGrain("a"))()
		r.must(err)
		if get.Seq != 2 {
			t.Errorf("got %d records", get.Seq)
		}
	})
}

func TestProblemMovesWithItsApp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.sendAndReport(100, sale(1, 1))
		r.sendAndReport(30, `{"card":"1"}`)
		responsible := true
		m := &monitor.FaultMonitor{Service: r.Monitor, Problems: &problem.Board{},
			Selects: func(string) bool { return responsible }}
		m.Check(t.Context())
		problems := m.Problems.List()
		responsible = false
		m.Check(t.Context())
		if len(problems) != 1 || problems[0].Subject != "a/sale/shop" || len(m.Problems.List()) > 0 {
			t.Errorf("got %v, and then %v", problems, m.Problems.List())
		}
	})
}
