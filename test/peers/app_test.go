package main

import (
	"encoding/json"
	"sync"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/granary-dev/granary/loadtest/measurements"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestAppFeedLabelsOnePercentADayLate(t *testing.T) {
	f := newAppFeed(variant{keys: 500, seed: 1})
	type event struct {
		ID string
		At time.Time
	}
	parse := func(text string) (e event) {
		if err := json.Unmarshal([]byte(text), &e); err != nil {
			t.Fatal(err)
		}
		return e
	}
	paid, labelled := map[string]time.Time{}, map[string]bool{}
	for _, size := range []int{appBatch, 1} {
		feeds := f.feeds(2, size)
		for n := range 300 {
			b := feeds[n%2](nil)
			if b.position != n*size || len(b.events) != size || size == 1 && len(b.payments)+len(b.labels) != 1 {
				t.Fatalf("batch %d of size %d: %+v", n, size, b)
			}
			for _, text := range b.payments {
				paid[parse(text).ID] = parse(text).At
			}
			for _, text := range b.labels {
				label := parse(text)
				if labelled[label.ID] = true; label.At.Sub(paid[label.ID]) != 24*time.Hour {
					t.Errorf("the label %s is for a payment at %v", text, paid[label.ID])
				}
			}
		}
	}
	if f.unique != int64(len(paid)) || f.labels != int64(len(labelled)) || f.labels < 240 || f.labels > 360 {
		t.Errorf("counted %d payments and %d labels, dealt %d and %d", f.unique, f.labels, len(paid), len(labelled))
	}
}

func TestLedgerWithSharedKeys(t *testing.T) {
	const lanes, batches = 8, 2000
	l := &load{variant: variant{lanes: lanes, window: 1}, sent: make([]total, 1)}
	var group sync.WaitGroup
	b := batch{events: make([]measurements.Measurement, appBatch)}
	l.latency = hdrhistogram.New(1, time.Hour.Microseconds(), 3)
	for range lanes {
		left := batches
		l.feeds = append(l.feeds, func(<-chan struct{}) batch {
			if left--; left < 0 {
				return batch{}
			}
			return b
		})
		l.senders = append(l.senders, func(_ batch, done func(error)) { done(nil) })
	}
	for lane := range lanes {
		group.Go(func() { l.send(t.Context(), t.Context(), lane) })
	}
	if group.Wait(); l.sent[0].count != lanes*batches*appBatch {
		t.Errorf("the ledger has %d of %d events", l.sent[0].count, lanes*batches*appBatch)
	}
}

func TestAppRecount(t *testing.T) {
	f := &appFeed{unique: 100, labels: 2}
	for name, counts := range map[string][2]int64{
		"intact": {100, 2}, "undecided": {99, 2}, "decided twice": {101, 2}, "lost label": {100, 1},
	} {
		total := &appv1.Hits{Count: counts[0], Labels: []*appv1.LabelHits{{Positives: counts[1]}}}
		err := f.checkCounts(&appv1.GetAppStatsResponse{Decisions: []*appv1.DecisionStats{{Total: total}}})
		if (name == "intact") != (err == nil) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
