package eval

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	reviewkind "github.com/granary-dev/granary/grains/system/review"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// publisher sends events and waits for their consequences. An acknowledgement covers only the first turn, so it
// follows the journal of every kind that is reached and matches each send with the record that it caused.
type publisher struct {
	ctx      context.Context
	fail     context.CancelCauseFunc
	conn     grpc.ClientConnInterface
	producer *client.Producer
	readers  sync.WaitGroup
	changed  chan struct{}

	mu     sync.Mutex
	counts *Replay
	kinds  map[string]bool
	// unseen is the number of published events whose records have not been read.
	unseen int
	// asked holds the ids of the requests whose records have not been read. A reply can precede the request's sends.
	asked map[string]bool
	asks  int
	// open maps a record's position to its sends minus the records that it caused. Subscriptions are not ordered
	// among each other, so a single total could pass through zero too early.
	open map[string]int
}

// newPublisher returns a publisher of events for one kind. It adds rejections to counts.
func newPublisher(ctx context.Context, conn grpc.ClientConnInterface, kind string, counts *Replay) (*publisher, error) {
	producer, err := client.NewProducer(conn, client.ProducerOptions{})
	if err != nil {
		return nil, err
	}
	p := &publisher{conn: conn, producer: producer, counts: counts, changed: make(chan struct{}, 1),
		kinds: map[string]bool{}, asked: map[string]bool{}, open: map[string]int{}}
	p.ctx, p.fail = context.WithCancelCause(ctx)
	p.follow(kind)
	return p, nil
}

func (p *publisher) close() {
	p.fail(nil)
	_ = p.producer.Close() // publish has reported any failure
	p.readers.Wait()
}

func subscribe(ctx context.Context, conn grpc.ClientConnInterface, r *granaryv1.SubscribeRequest) *client.Subscription {
	r.From = &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}
	r.Format = granaryv1.StateFormat_STATE_FORMAT_PROTOBUF
	return client.Subscribe(ctx, conn, r)
}

func (p *publisher) follow(kind string) {
	p.kinds[kind] = true
	p.readers.Go(func() {
		sub := subscribe(p.ctx, p.conn, &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Kind{Kind: kind}})
		defer sub.Close()
		for {
			response, err := sub.Next()
			if err != nil {
				p.fail(fmt.Errorf("read the journal of %s: %w", kind, err))
				return
			}
			p.observe(response.GetItems())
		}
	})
}

func (p *publisher) observe(items []*granaryv1.SubscribeItem) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, item := range items {
		r := item.GetRecord()
		switch {
		case r.GetOutcome() == granaryv1.RecordOutcome_RECORD_OUTCOME_DEAD_LETTERED:
			p.fail(fmt.Errorf("%s failed on %s: %s", item.GetGrain(), r.GetType(), r.GetReason()))
		case r.GetProducer() == p.producer.ID():
			p.unseen--
		case p.asked[r.GetId()]:
			delete(p.asked, r.GetId())
		case r.GetSender() != "" && r.GetReminder() == 0:
			p.adjust(r.GetCause(), -1)
			p.reach(r.GetSender())
		}
		for _, effect := range r.GetEffects() {
			// The review queue is hidden from clients, and changes no decision.
			if send := effect.GetSend(); send != nil && !strings.HasPrefix(send.GetGrain(), reviewkind.Grain("")) {
				p.adjust(r.GetPosition(), 1)
				p.reach(send.GetGrain())
			}
		}
	}
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

func (p *publisher) reach(grain string) {
	if kind, _, _ := strings.Cut(grain, "/"); !p.kinds[kind] {
		p.follow(kind)
	}
}

func (p *publisher) adjust(position string, by int) {
	if n := p.open[position] + by; n != 0 {
		p.open[position] = n
	} else {
		delete(p.open, position)
	}
}

// ask reports whether the request got a reply. The next publish waits for the events that the request caused.
func (p *publisher) ask(grain string, at time.Time, request, reply proto.Message) bool {
	p.mu.Lock()
	p.asks++
	id := "ask-" + strconv.Itoa(p.asks)
	p.asked[id] = true
	p.mu.Unlock()
	_, err := client.Ask(p.ctx, p.conn, grain, request, reply, func(r *granaryv1.AskRequest) {
		r.Event.Id, r.Event.Time = id, timestamppb.New(at)
	})
	if err != nil {
		p.refused(grain, err)
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.asked, id)
	}
	return err == nil
}

// publish returns when the events, and all events that they caused, have been applied.
func (p *publisher) publish(events []*granaryv1.Event) error {
	for batch := range slices.Chunk(events, client.MaxBatchEvents) {
		if err := p.producer.PublishBatch(p.ctx, batch, func(r client.BatchResult) { p.acked(batch, r) }); err != nil {
			p.fail(err)
		}
	}
	if err := p.producer.Flush(p.ctx); err != nil {
		p.fail(err)
	}
	for p.ctx.Err() == nil && !p.idle() {
		select {
		case <-p.changed:
		case <-p.ctx.Done():
		}
	}
	return context.Cause(p.ctx)
}

func (p *publisher) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unseen == 0 && len(p.asked) == 0 && len(p.open) == 0
}

func (p *publisher) acked(batch []*granaryv1.Event, r client.BatchResult) {
	journaled := r.Events
	for _, e := range r.Exceptions {
		journaled -= indicator(e.Seq == 0)
		p.refused(batch[e.Index].GetGrain(), e.Err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unseen += journaled
}

// refused counts an invalid event. Any other error ends the replay.
func (p *publisher) refused(grain string, err error) {
	s := status.Convert(err)
	if s.Code() != codes.InvalidArgument && s.Code() != codes.FailedPrecondition {
		p.fail(fmt.Errorf("%s: %w", grain, err))
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts.Rejected++; p.counts.Rejected == 1 {
		p.counts.FirstRejection = grain + ": " + s.Message()
	}
}
