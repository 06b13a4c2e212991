package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/internal/base/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A caller repeats a payment after attemptTimeout, besides the Go client's own retries, until paymentTimeout.
const attemptTimeout, paymentTimeout = time.Second, 2 * time.Second

// saturatingCallers is what three gateways admit under any load. Fewer would understate the capacity, because batches
// grow with the calls in flight.
const saturatingCallers = 3 * 256

var overloadLimits = []limit{{capacity, nil}, {goodput, new(0.7)}, {recoverySeconds, new(paymentTimeout.Seconds())}}

// openLoop starts payments at a rate, however many are unanswered.
type openLoop struct {
	server *smallGranary
	next   feed
	calls  sync.WaitGroup

	mu         sync.Mutex
	complete   int // decisions that were neither late nor degraded
	unanswered []string
	lastFailed time.Time // the start of the last payment without a complete decision
}

// measureOverload offers three times the capacity, and then half of it.
func (l *load) measureOverload(ctx context.Context, f *appFeed, s *smallGranary, r result) error {
	o := &openLoop{server: s, next: f.feeds(1, 1)[0]}
	r[capacity] = o.saturate(ctx, l.duration)
	if r[capacity] == 0 {
		return errors.New("no decision was complete while the capacity was measured")
	}
	o.offer(ctx, r[capacity]/2, l.warmUp)
	before := o.completed()
	var profiler errgroup.Group
	if l.profile != "" {
		profiler.Go(func() error { return s.profile(ctx, l.profile, l.duration) })
	}
	begin := time.Now()
	o.offer(ctx, 3*r[capacity], l.duration)
	end := time.Now()
	r[goodput] = float64(o.completed()-before) / end.Sub(begin).Seconds() / r[capacity]
	o.offer(ctx, r[capacity]/2, l.duration)
	o.calls.Wait()
	r[recoverySeconds] = max(0, o.lastFailed.Sub(end).Seconds())
	fmt.Fprintf(os.Stderr, "%.2f of the capacity; repeating %d payments; ", r[goodput], len(o.unanswered))
	return errors.Join(o.repeatUnanswered(ctx), context.Cause(ctx), profiler.Wait())
}

// repeatUnanswered stores the remaining payments, because the recount expects each one once.
func (o *openLoop) repeatUnanswered(ctx context.Context) error {
	var calls errgroup.Group
	calls.SetLimit(historyInFlight / appBatch)
	for i, payments := range slices.Collect(slices.Chunk(o.unanswered, appBatch)) {
		service := appv1.NewAppServiceClient(o.server.conns[i%len(o.server.conns)])
		request := &appv1.SendEventsRequest{App: o.server.app, Event: "payment", Events: payments, OmitDecisions: true}
		calls.Go(func() error {
			return rpcretry.Call(ctx, stallTimeout, func() error {
				_, err := service.SendEvents(ctx, request)
				return err
			})
		})
	}
	return calls.Wait()
}

func (o *openLoop) completed() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.complete
}

// saturate returns the complete decisions per second of a closed loop.
func (o *openLoop) saturate(ctx context.Context, d time.Duration) float64 {
	begin := time.Now()
	for caller := range saturatingCallers {
		o.calls.Go(func() {
			for time.Since(begin) < d && ctx.Err() == nil {
				o.pay(ctx, caller)
			}
		})
	}
	o.calls.Wait()
	return float64(o.complete) / time.Since(begin).Seconds()
}

func (o *openLoop) offer(ctx context.Context, rate float64, d time.Duration) {
	for begin, sent := time.Now(), 0; time.Since(begin) < d && sleep(ctx, time.Millisecond) == nil; {
		for due := int(rate * time.Since(begin).Seconds()); sent < due; sent++ {
			caller := sent
			o.calls.Go(func() { o.pay(ctx, caller) })
		}
	}
}

func (o *openLoop) pay(ctx context.Context, caller int) {
	service := appv1.NewAppServiceClient(o.server.conns[caller%len(o.server.conns)])
	request := &appv1.SendEventsRequest{App: o.server.app, Event: "payment", Events: o.next(nil).payments}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, paymentTimeout)
	defer cancel()
	var response *appv1.SendEventsResponse
	err := rpcretry.Call(ctx, paymentTimeout, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		response, err = service.SendEvents(ctx, request)
		return err
	})
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		o.unanswered = append(o.unanswered, request.Events...)
	}
	if err == nil && len(response.Decisions[0].Unavailable) == 0 {
		o.complete++
	} else if began.After(o.lastFailed) {
		o.lastFailed = began
	}
}
