package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client/appstream"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/rpcretry"
	"github.com/granary-dev/granary/loadtest/measurements"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// decidingApp is paymentsApp with three more features at the start of each entity, a learnt model and rules.
var decidingApp = strings.ReplaceAll(paymentsApp, "    features:\n", `    features:
      all_payments: {count: payment}
      all_cents: {sum: payment.cents}
      risk: {rate: fraud, over: 7d}
`) + `
labels:
  fraud: {of: payment, otherwise: false, after: 2d}
derive:
  ratio: cents / card.average
models:
  score: {learn: fraud}
decide:
  payment:
    entity: card
    rules:
      - {name: burst, when: card.payments_1h >= 4, then: decline}
      - {name: model, when: score > 0.5, then: decline}
      - {name: large, when: ratio > 10, then: review}
      - {name: ring, when: device.cards_1d >= 4, then: review, shadow: true}
`

var decidingSpec = mustParse(decidingApp)

const (
	// dailyPayments is the number of payments per card and day of event time.
	dailyPayments = 2
	// appBatch is the number of payments in a streamed request.
	appBatch = 100
)

// appFeed deals one sequence of payments to all lanes.
type appFeed struct {
	mu sync.Mutex
	// payments ends after the last one that was dealt.
	payments
	unique, labels int64
}

func newAppFeed(v variant) *appFeed {
	step := 24 * time.Hour / time.Duration(dailyPayments*v.keys)
	return &appFeed{payments: payments{seed: v.seed, cards: v.keys, step: step, small: v.small, random: v.sliced}}
}

// feeds continue the sequence, with positions from 0. Single payments come without duplicates and labels.
func (f *appFeed) feeds(lanes, size int) []feed {
	first := f.unique
	return slices.Repeat([]feed{func(<-chan struct{}) batch {
		f.mu.Lock()
		defer f.mu.Unlock()
		b := batch{position: int(f.unique - first), fields: make([]payment, 0, size+size/50)}
		for ; len(b.events) < size; f.events++ {
			p := f.at(f.events)
			if p.number == f.events {
				card, _ := strconv.Atoi(p.card[1:]) // from entityKey
				b.events = append(b.events, measurements.Measurement{Probe: uint32(card), Amount: p.cents})
			} else if size == 1 {
				continue
			}
			b.payments, b.fields = append(b.payments, p.json()), append(b.fields, p)
			if dayAgo := f.events - dailyPayments*f.cards; size > 1 && !f.small && dayAgo >= 0 && f.fraud(dayAgo) {
				at := time.UnixMicro(f.end()).UTC().Format(time.RFC3339Nano)
				b.labels = append(b.labels, fmt.Sprintf(`{"id":%q,"value":true,"at":%q}`, f.at(dayAgo).id, at))
			}
		}
		f.unique, f.labels = f.unique+int64(size), f.labels+int64(len(b.labels))
		return b
	}}, lanes)
}

// fraud holds for about 1% of the payments, and more often for large ones.
func (f *appFeed) fraud(i int) bool {
	p, random := f.at(i), rand.New(rand.NewPCG(^f.seed, uint64(i)*0x9e3779b97f4a7c15))
	return p.number == i && random.Int64N(5e9) < p.cents*p.cents
}

// checkCounts compares the app's counts with what was dealt.
func (f *appFeed) checkCounts(stats *appv1.GetAppStatsResponse) error {
	var decided, labelled int64
	for _, d := range stats.Decisions {
		decided += d.Total.GetCount()
		for _, l := range d.Total.GetLabels() {
			labelled += l.Positives
		}
	}
	if decided != f.unique || labelled != f.labels || len(stats.Unavailable) > 0 {
		return fmt.Errorf("recount: %d decisions and %d labels, want %d and %d; unavailable: %q",
			decided, labelled, f.unique, f.labels, stats.Unavailable)
	}
	return nil
}

// appCluster is a cluster that serves an app with payments. Its keys are the cards.
type appCluster struct {
	*granaryServer
	app      string
	service  appv1.AppServiceClient
	refusals atomic.Int64
	// degradedBefore counts the degraded decisions of the history.
	degradedBefore int64
}

func newAppCluster(s *granaryServer, app string) *appCluster {
	return &appCluster{granaryServer: s, app: app, service: appv1.NewAppServiceClient(s.conns[0])}
}

// appServer serves decidingApp.
type appServer struct {
	*appCluster
	*appFeed
}

func startApp(ctx context.Context, s *granaryServer) (server, error) {
	a := &appServer{appCluster: newAppCluster(s, decidingSpec.App), appFeed: newAppFeed(s.v)}
	return a, s.applyFirst(ctx, decidingApp)
}

// connect returns a sender that makes a call for a single payment, and streams anything larger. It repeats failed
// requests, which the payments' ids make safe.
func (s *appCluster) connect(ctx context.Context, lane int) (sender, error) {
	service := appv1.NewAppServiceClient(s.conns[lane%len(s.conns)])
	stream := &appstream.Client{Service: service, RetryFor: stallTimeout, OnBreak: func() { s.refusals.Add(1) }}
	caller := &httpCaller{address: s.addresses[lane%len(s.addresses)]}
	send := func(b batch) error {
		payments := &appv1.SendEventsRequest{App: s.app, Event: "payment", Events: b.payments}
		if len(b.payments) == 1 && s.v.overHTTP {
			return rpcretry.Call(ctx, stallTimeout, func() error {
				_, err := s.postPayment(ctx, caller, b.payments[0])
				return err
			})
		}
		if len(b.payments) == 1 {
			return rpcretry.Call(ctx, stallTimeout, func() error {
				_, err := service.SendEvents(ctx, payments)
				if err != nil {
					s.refusals.Add(1)
				}
				return err
			})
		}
		payments.OmitDecisions = true
		stream.Send(payments)
		if len(b.labels) > 0 {
			stream.Send(&appv1.SendEventsRequest{App: s.app, Event: "fraud_label", Events: b.labels})
		}
		_, err := stream.Receive(ctx)
		if len(b.labels) > 0 {
			_, labelErr := stream.Receive(ctx)
			err = cmp.Or(err, labelErr)
		}
		return err
	}
	return func(b batch, done func(error)) { done(send(b)) }, nil
}

// train stores eight days of payments at full speed, and returns once the app has a model.
func (s *appServer) train(ctx context.Context, l *load) error {
	l.feeds, l.rate = s.feeds(l.lanes, appBatch/4), 0 // there are many lanes
	if err := l.during(ctx, func() error { return l.await(ctx, int64(8*dailyPayments*l.keys)) }); err != nil {
		return err
	}
	l.rate = s.v.rate
	return s.host.await(ctx, func(ctx context.Context) error {
		stats, err := s.stats(ctx)
		if err != nil {
			return err
		} else if model := stats.Models[0]; len(model.Inputs) == 0 || model.Inputs[0].Importance == 0 {
			return fmt.Errorf("the model is not trained; raise -keys: %v", model.Trainer)
		}
		s.degradedBefore = stats.Decisions[0].Degraded.GetCount()
		return nil
	})
}

// stats fails unless every decision and label is counted once.
func (s *appServer) stats(ctx context.Context) (*appv1.GetAppStatsResponse, error) {
	stats, err := s.service.GetAppStats(ctx, &appv1.GetAppStatsRequest{App: decidingSpec.App})
	if err != nil {
		return nil, err
	}
	return stats, s.checkCounts(stats)
}

// finish checks the counts and the windowed features, which follow the responses, and adds the app's figures.
func (s *appServer) finish(ctx context.Context, r result) error {
	begin := time.Now()
	err := s.host.await(ctx, func(ctx context.Context) error {
		stats, err := s.stats(ctx)
		if err == nil {
			r[degraded] = float64(stats.Decisions[0].Degraded.GetCount() - s.degradedBefore)
			r[trainings] = float64(stats.Models[0].Trainer.GetTrainings())
		}
		return err
	})
	r[countLag], r[refused] = time.Since(begin).Seconds(), float64(s.refusals.Load())
	for i := 0; err == nil && i < len(paymentsSpec.Entities); i++ {
		checked, entity := paymentsSpec.Entities[i], decidingSpec.Entities[i]
		err = s.host.await(ctx, func(context.Context) error {
			return s.check(checked, func(key string) ([]any, error) {
				values, err := granaryFeatures{app: s.app, service: s.service}.read(ctx, entity, key, s.end())
				if err != nil {
					return nil, err
				}
				return values[len(values)-len(checked.Features):], nil
			})
		})
	}
	return err
}

func (s *appServer) read(ctx context.Context, keys []uint32) ([]total, error) {
	return s.totals(ctx, keys, s.end(), "all_payments", "all_cents")
}

// totals reads two features of each card at an event time: a count and a sum.
func (s *appCluster) totals(ctx context.Context, keys []uint32, at int64, names ...string) (totals []total, _ error) {
	for keys := range slices.Chunk(keys, 1000) {
		request := &appv1.GetFeaturesRequest{App: s.app, Entity: "card", Features: names}
		request.At = timestamppb.New(time.UnixMicro(at))
		for _, key := range keys {
			request.Keys = append(request.Keys, entityKey("card", int(key)))
		}
		response, err := s.service.GetFeatures(ctx, request)
		if err != nil {
			return nil, err
		}
		for _, row := range response.Rows {
			count, _ := plan.FromProto(row.Values[0]).(int64)
			sum, _ := plan.FromProto(row.Values[1]).(int64)
			totals = append(totals, total{count: count, sum: sum})
		}
	}
	return totals, nil
}
