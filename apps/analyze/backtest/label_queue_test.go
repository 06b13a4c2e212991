package backtest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/training"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestLabelQueueKeepsItsOrderWhenItSpills(t *testing.T) {
	q, random := newLabelQueue(&Query{CacheBytes: 32 << 10}), rand.New(rand.NewPCG(1, 1))
	defer q.pages.close()
	var want []dueLabel
	drain := func(q *labelQueue, until int64) {
		for {
			got, ok := q.pop(until, 0)
			if ok != (len(want) > 0 && want[0].due <= until) || ok && got.offer.Time != want[0].offer.Time {
				t.Fatalf("at %d: got %v, want the first of %d labels", until, got, len(want))
			}
			if !ok {
				return
			}
			want = want[1:]
		}
	}
	for now := range int64(3000) {
		l := dueLabel{due: (now + random.Int64N(2000)) / 100 * 100, offer: &pb.Offer{Time: now}}
		q.push(l)
		want = slices.Insert(want, sort.Search(len(want), func(i int) bool { return want[i].due > l.due }), l)
		drain(q, now)
		err := q.pages.trim()
		if err != nil {
			t.Fatal(err)
		}
	}
	if q.pages.disk == nil {
		t.Error("nothing has spilled")
	}
	drain(q.clone(), math.MaxInt64)
}

func TestLabelsFromAfterTheHistoryDoNotStayInMemory(t *testing.T) {
	a := draft(t, fmt.Sprintf(scoredApp, plainCard))
	r := newRun(Query{App: a, Event: a.Event("pay"), Active: a.Active, CacheBytes: 64 << 10}, full)
	defer r.close()
	for i := range 2000 {
		row := &training.Row{Event: training.Event{History: true}, ID: fmt.Sprint(i), Time: minute(i),
			Changes: []*pb.Label{{Id: a.Active.Label("fraud").Id, Value: true, Time: minute(5000)}}}
		row.Reset(r.Event, r.Event.Read(`{"card":"c","value":1}`))
		_, err := r.test(row)
		if err != nil {
			t.Fatal(err)
		}
	}
	queue := r.trainers[0].pending
	if len(queue.index) < 16 || len(queue.pages.cache) > 5 {
		t.Errorf("%d of %d pages are in memory", len(queue.pages.cache), len(queue.index))
	}
}
