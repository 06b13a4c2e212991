package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// callerTimeout is how long a caller of the open loop waits. Only the Go client itself retries.
	callerTimeout = 500 * time.Millisecond
	// saturatingCallers is the backlog that three gateways queue without a refusal. Fewer would understate the capacity,
	// because batches grow with the calls in flight.
	saturatingCallers = 3 * 256
	// The callers are the bottleneck if more than maxLateShare of the calls start lateStart after they were due.
	lateStart, maxLateShare = 50 * time.Millisecond, 0.05
)

// overloads are the offered multiples of the capacity, with the figures of each.
var overloads = []struct {
	times         float64
	goodput, late figure
}{{2, goodput2x, lateCalls2x}, {4, goodput4x, lateCalls4x}}

var overloadLimits = []limit{{capacity, nil}, {goodput2x, new(0.8)}, {goodput4x, new(0.6)}, {recoverySeconds, nil}}

// openLoop starts payments at a rate, however many are unanswered.
type openLoop struct {
	server *smallGranary
	next   feed
	calls  sync.WaitGroup

	mu         sync.Mutex
	idle       map[string][]*httpCaller // by address
	complete   int                      // decisions that were neither late nor degraded
	unanswered []string
	lastFailed time.Time // the start of the last payment without a complete decision
}

// measureOverload offers each multiple of the capacity. Half of the capacity comes before, between and after them.
func (l *load) measureOverload(ctx context.Context, f *appFeed, s *smallGranary, r result) error {
	o := &openLoop{server: s, next: f.feeds(1, 1)[0], idle: map[string][]*httpCaller{}}
	saturated := o.saturate(ctx, l.duration)
	if saturated == 0 {
		return errors.New("no decision was complete while the capacity was measured")
	}
	r[capacity] = max(saturated, r[rate])
	var profiler errgroup.Group
	var end time.Time
	late := make([]*lateness, len(overloads))
	for i, overload := range overloads {
		o.offer(ctx, r[capacity]/2, l.warmUp)
		if l.profile != "" && i == len(overloads)-1 {
			profiler.Go(func() error { return s.profile(ctx, l.profile, l.duration) })
		}
		before, begin := o.completed(), time.Now()
		late[i] = o.offer(ctx, overload.times*r[capacity], l.duration)
		end = time.Now()
		r[overload.goodput] = float64(o.completed()-before) / end.Sub(begin).Seconds() / r[capacity]
	}
	o.offer(ctx, r[capacity]/2, l.duration/2)
	o.calls.Wait()
	r[recoverySeconds] = max(0, o.lastFailed.Sub(end).Seconds())
	for i, overload := range overloads {
		r[overload.late] = late[i].share()
	}
	fmt.Fprintf(os.Stderr, "%s, bottleneck: %s; ", r.describe(capacity, goodput2x), r.bottleneck())
	return errors.Join(o.repeatUnanswered(ctx), context.Cause(ctx), profiler.Wait())
}

// bottleneck says whether an overload run has measured the nodes.
func (r result) bottleneck() string {
	for _, overload := range overloads {
		if r[overload.late] > maxLateShare {
			return fmt.Sprintf("the callers, from %v×", overload.times)
		}
	}
	return "the nodes"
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

// saturate returns the complete decisions per second of a closed loop whose callers do not give up.
func (o *openLoop) saturate(ctx context.Context, d time.Duration) float64 {
	begin := time.Now()
	for caller := range saturatingCallers {
		o.calls.Go(func() {
			for time.Since(begin) < d && ctx.Err() == nil {
				o.pay(ctx, caller, stallTimeout)
			}
		})
	}
	o.calls.Wait()
	return float64(o.complete) / time.Since(begin).Seconds()
}

// lateness counts the calls of one phase. It is final once they have ended.
type lateness struct {
	due    int
	onTime atomic.Int64
}

// share returns that of the due calls which started late or never.
func (l *lateness) share() float64 {
	return float64(max(0, l.due-int(l.onTime.Load()))) / float64(max(1, l.due))
}

func (o *openLoop) offer(ctx context.Context, rate float64, d time.Duration) *lateness {
	l := &lateness{due: int(rate * d.Seconds())}
	for begin, sent := time.Now(), 0; time.Since(begin) < d && sleep(ctx, time.Millisecond) == nil; {
		for due := int(rate * time.Since(begin).Seconds()); sent < due; sent++ {
			caller := sent
			o.calls.Go(func() {
				if time.Since(begin).Seconds()-float64(caller)/rate < lateStart.Seconds() {
					l.onTime.Add(1)
				}
				o.pay(ctx, caller, callerTimeout)
			})
		}
	}
	return l
}

func (o *openLoop) pay(ctx context.Context, caller int, timeout time.Duration) {
	send := o.call
	if o.server.v.overHTTP {
		send = o.post
	}
	payment, began := o.next(nil).payments[0], time.Now()
	degraded, err := send(ctx, caller, payment, began.Add(timeout))
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		o.unanswered = append(o.unanswered, payment)
	}
	if err == nil && !degraded {
		o.complete++
	} else if began.After(o.lastFailed) {
		o.lastFailed = began
	}
}

// call sends a payment with the Go client.
func (o *openLoop) call(ctx context.Context, caller int, payment string, deadline time.Time) (degraded bool, _ error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	service := appv1.NewAppServiceClient(o.server.conns[caller%len(o.server.conns)])
	request := &appv1.SendEventsRequest{App: o.server.app, Event: "payment", Events: []string{payment}}
	response, err := service.SendEvents(ctx, request)
	if err != nil {
		return false, err
	}
	return len(response.Decisions[0].Unavailable) > 0, nil
}

// post sends a payment over an idle HTTP connection, or else over a new one. The node is not told the deadline.
func (o *openLoop) post(ctx context.Context, caller int, payment string, deadline time.Time) (degraded bool, _ error) {
	c := o.takeCaller(o.server.addresses[caller%len(o.server.addresses)])
	c.deadline = deadline
	body, err := o.server.postPayment(ctx, c, payment)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.idle[c.address] = append(o.idle[c.address], c)
	return bytes.Contains(body, []byte(`"degraded":true`)), err
}

func (o *openLoop) takeCaller(address string) *httpCaller {
	o.mu.Lock()
	defer o.mu.Unlock()
	idle := o.idle[address]
	if len(idle) == 0 {
		return &httpCaller{address: address}
	}
	o.idle[address] = idle[:len(idle)-1]
	return idle[len(idle)-1]
}
