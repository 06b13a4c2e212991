package appload

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/client/appstream"
	"github.com/granary-dev/granary/internal/rpcretry"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxRanks is the number of Rank calls that a producer runs at once.
const maxRanks = 32

var errConflict = status.Error(codes.AlreadyExists, "the event's id was used with another body")

// producer sends batches over StreamEvents. Each ranked event takes a Rank call instead.
type producer struct {
	service    appv1.AppServiceClient
	stream     *appstream.Client
	feed       *Feed
	id         string
	giveUp     time.Duration
	ctx        context.Context
	stop       context.CancelCauseFunc
	running    sync.WaitGroup
	window     chan struct{} // a token for each unanswered batch
	pending    chan *request // unanswered, oldest first
	ranks      chan struct{} // a token for each running Rank call
	finishing  sync.Mutex    // guards the results of batches
	requests   int
	reconnects atomic.Uint64
}

// batch is a batch of the driver. It takes one request for each type of event.
type batch struct {
	events  []*Event
	result  client.BatchResult
	waiting int // requests
	timeout *time.Timer
	done    func(client.BatchResult)
}

type request struct {
	*batch
	message *appv1.SendEventsRequest
	indexes []int // in the batch
}

func (f *Feed) newProducer(conn grpc.ClientConnInterface, o driver.Options) driver.Producer[*Event] {
	p := &producer{service: appv1.NewAppServiceClient(conn), feed: f, id: rand.Text(), giveUp: o.GiveUp,
		window: make(chan struct{}, o.Window), ranks: make(chan struct{}, maxRanks),
		pending: make(chan *request, o.Window*len(f.spec.Events))}
	p.stream = &appstream.Client{Service: p.service, RetryFor: o.GiveUp, OnBreak: func() { p.reconnects.Add(1) }}
	p.ctx, p.stop = context.WithCancelCause(context.Background())
	p.running.Go(p.run)
	return p
}

// Send implements [driver.Producer].
func (p *producer) Send(ctx context.Context, events []*Event, done func(client.BatchResult)) error {
	if err := p.acquire(ctx); err != nil {
		return err
	}
	b := &batch{events: events, result: client.BatchResult{Events: len(events)}, done: done}
	var requests []*request
	var ranked []int
	byType, now := map[*eventType]*request{}, time.Now().UnixMicro()
	for i, e := range events {
		p.feed.prepare(e)
		if e.kind.ranker != nil {
			ranked = append(ranked, i)
			continue
		}
		r := byType[e.kind]
		if r == nil {
			p.requests++
			r = &request{batch: b, message: &appv1.SendEventsRequest{App: p.feed.spec.App, Event: e.kind.Name,
				ListConflicts: true}}
			r.message.BatchId = p.id + "-" + strconv.Itoa(p.requests)
			byType[e.kind], requests = r, append(requests, r)
		}
		r.indexes, r.message.Events = append(r.indexes, i), append(r.message.Events, e.json())
		e.stamp(&e.sent, now)
	}
	b.waiting = len(requests) + len(ranked)
	b.timeout = time.AfterFunc(p.giveUp, func() { p.stop(client.ErrGaveUp) })
	for _, i := range ranked {
		p.running.Go(func() { p.rank(b, i) })
	}
	for _, r := range requests {
		p.stream.Send(r.message)
		p.pending <- r
	}
	return nil
}

// rank gets the list of the event with an index in a batch.
func (p *producer) rank(b *batch, index int) {
	p.ranks <- struct{}{}
	defer func() { <-p.ranks }()
	e := b.events[index]
	req := p.feed.rankRequest(e)
	var res *appv1.RankResponse
	err := rpcretry.Call(p.ctx, p.giveUp, func() (err error) {
		res, err = p.service.Rank(p.ctx, req)
		return err
	})
	if err == nil {
		p.feed.noteList(e, res.Ranking)
	} else if p.ctx.Err() != nil || rpcretry.Allowed(status.Code(err)) {
		err = client.ErrUnknown
	}
	response := &appv1.SendEventsResponse{}
	if res.GetDuplicate() {
		response.Duplicates = []uint32{0}
	}
	p.finish(&request{batch: b, indexes: []int{index}}, response, err)
}

// stamp sets one of the event's times, unless a copy has done so.
func (e *Event) stamp(field *int64, now int64) (first bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	first = *field == 0
	*field = cmp.Or(*field, now)
	return first
}

func (p *producer) acquire(ctx context.Context) error {
	select {
	case p.window <- struct{}{}:
		return nil
	case <-p.ctx.Done():
		return context.Cause(p.ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Flush implements [driver.Producer].
func (p *producer) Flush(ctx context.Context) error {
	for range cap(p.window) {
		if err := p.acquire(ctx); err != nil {
			return err
		}
		defer func() { <-p.window }()
	}
	return nil
}

// Close implements [driver.Producer].
func (p *producer) Close() error {
	p.stop(client.ErrClosed)
	p.running.Wait()
	for len(p.pending) > 0 {
		p.finish(<-p.pending, nil, client.ErrUnknown)
	}
	return nil
}

// Stats reports the reconnects to the driver.
func (p *producer) Stats() client.Stats { return client.Stats{Reconnects: p.reconnects.Load()} }

func (p *producer) run() {
	for p.ctx.Err() == nil {
		select {
		case <-p.ctx.Done():
		case r := <-p.pending:
			response, err := p.stream.Receive(p.ctx)
			if rpcretry.Allowed(status.Code(err)) {
				p.stop(fmt.Errorf("%w: %w", client.ErrGaveUp, err))
			}
			if err != nil && p.ctx.Err() != nil {
				p.pending <- r // for Close, so that Flush still fails
				return
			}
			p.finish(r, response, err)
		}
	}
}

// finish records the outcome of a request, and ends its batch after the last one.
func (p *producer) finish(r *request, response *appv1.SendEventsResponse, err error) {
	p.finishing.Lock()
	defer p.finishing.Unlock()
	for n, i := range r.indexes {
		if err != nil || slices.Contains(response.GetConflicts(), uint32(n)) {
			r.result.Exceptions = append(r.result.Exceptions, client.Exception{Index: i, Err: cmp.Or(err, errConflict)})
		} else {
			p.feed.acknowledge(r.events[i], response, n)
		}
	}
	r.result.Duplicates += len(response.GetDuplicates())
	if r.waiting--; r.waiting == 0 {
		r.timeout.Stop()
		r.done(r.result)
		<-p.window
	}
}
