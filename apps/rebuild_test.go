package apps_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/monitor"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/problem"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func (r *rig) startRebuild(options *pb.AppRebuild) uint32 {
	r.t.Helper()
	version, err := r.Registry.Rebuild(r.t.Context(), "a", options, "")
	r.must(err)
	time.Sleep(app.Fence) // the shards then have the version
	return version
}

// addPhantom gives the other entities the samples of a sale that is not stored.
func (r *rig) addPhantom(sale string) {
	r.t.Helper()
	stored := r.app().Read(&pb.Event{Type: "sale", Json: sale}, r.Now().UnixMicro())
	for _, d := range stored.Deliveries(0) {
		_, err := r.Grains.CommitToAll(r.t.Context(), d.Update, app.EntityGrain(d.Key))
		r.must(err)
	}
}

// reportAll reveals a doubled or a missing mark, which a count hides while it cannot exceed the events.
func (l *ledger) reportAll(fraud bool) {
	l.clock += 300_000
	var reports []string
	for id := range l.sales {
		reports = append(reports, reportAt(id, l.clock, fraud))
		l.fraud[id] = fraud
	}
	l.sendAs("report", true, reports...)
}

func TestRebuildRepairsFeaturesWhileTheAppServes(t *testing.T) {
	for seed := range uint64(3) {
		runInBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) { rebuildWhileServing(t, seed) })
	}
}

func rebuildWhileServing(t *testing.T, seed uint64) {
	const again = "again: {count: fraud, where: cents > 0}, "
	l := newLedger(t, 2)
	l.random = rand.New(rand.NewPCG(seed, 2))
	l.apply(labelled(""))
	l.fill(nil)
	l.step(700)
	l.addPhantom(saleOf(5, 5, 0, 1))
	l.want("n", 141, "0")

	version := l.startRebuild(&pb.AppRebuild{})
	if repeated := l.startRebuild(&pb.AppRebuild{}); repeated != version {
		t.Errorf("a repeated request has started version %d after %d", repeated, version)
	}
	l.fill(func(int) error {
		if l.sales < 850 {
			l.step(30)
		}
		l.check("frauds") // from the old series
		return nil
	})
	l.check("frauds")
	l.want("n", l.sales/ledgerShops, "0", "1")
	l.step(30)
	l.check("frauds")

	l.startRebuild(&pb.AppRebuild{})
	l.must(l.run(l.parts()[0], nil))
	l.step(30)
	l.apply(labelled(again)) // cancels the rebuild, and reads the marks of both
	_, err := l.Registry.Rebuild(t.Context(), "a", &pb.AppRebuild{}, "")
	if err == nil || answer.Of(err).Reason != registry.BackfillRunning {
		t.Errorf("a rebuild during a backfill: %v", err)
	}
	l.fill(at(1, func() { l.step(30) }))
	l.check("frauds", "again")
	for _, fraud := range []bool{false, true} {
		l.reportAll(fraud)
		l.check("frauds", "again")
	}
}

func TestRebuildLeavesOutRetractionsAndTakesLaterOnes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, labelled("")+decides)
		for id := range 6 {
			r.sendAs("sale", true, saleOf(id, id, "s", 1))
		}
		r.report(0, 1, 2, 3)
		r.takeBack("sale", "0")
		r.takeBack("report", "1")
		r.startRebuild(&pb.AppRebuild{})
		r.fill(nil)
		r.want("n", 5, "s")
		r.want("frauds", 2, "s")
		r.takeBack("report", "2")
		r.takeBack("sale", "3")
		r.want("n", 4, "s")
		r.want("frauds", 0, "s")
	})
}

func TestRebuildKeepsFeaturesOfExpiredEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		source := strings.Replace(labelled("day: {sum: sale.cents, over: 1d}, "), "key: card,", "key: card, ttl: 30d,", 1)
		r := newLabelRig(t, 1, source)
		r.sendAs("sale", true, saleOf(1, "ada", "s", 1), saleOf(2, "bob", "s", 1))
		r.ahead.Add(int64(31 * 24 * time.Hour))
		r.expire(app.EntityKind, "a/card/ada")
		watcher := &monitor.FaultMonitor{Service: r.Monitor, Selects: func(string) bool { return true },
			Problems: &problem.Board{}}
		rebuild := func(options *pb.AppRebuild, want string) {
			t.Helper()
			r.startRebuild(options)
			r.fill(nil)
			status := r.Registry.Status("a", r.app())
			watcher.Check(t.Context())
			if got := fmt.Sprint(status.NotRebuilt, status.Incomplete, len(watcher.Problems.List())); got != want {
				t.Errorf("not rebuilt, incomplete and problems: %s, want %s", got, want)
			}
		}
		rebuild(&pb.AppRebuild{Recovered: true}, "[shop.frauds shop.n] [] 1")
		rebuild(&pb.AppRebuild{}, "[shop.frauds shop.n] [] 0")
		r.want("n", 2, "s")
		r.report(2)
		r.want("frauds", 1, "s")
		rebuild(&pb.AppRebuild{DropExpired: true}, "[] [shop.frauds shop.n] 0")
		r.want("n", 1, "s")
		r.want("frauds", 1, "s")
	})
}
