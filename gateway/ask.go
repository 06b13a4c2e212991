package gateway

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/render"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/importlog"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// defaultWait is how long an ask waits for its reply unless it says otherwise.
	defaultWait = 10 * time.Second
	// lastWord is how long, behind that, the shard may take to say whether the event is journaled.
	lastWord = 2 * time.Second
	// lastWordLate is the same when the caller's own deadline has passed, or it has gone.
	lastWordLate = 100 * time.Millisecond
)

// askRequest is a granary.v1.AskRequest.
type askRequest struct {
	eventBatch
	wait   *durationpb.Duration
	format granaryv1.StateFormat
}

func (r *askRequest) FromProto(m proto.Message) {
	req := m.(*granaryv1.AskRequest)
	var events []*granaryv1.Event
	if req.GetEvent() != nil {
		events = append(events, req.GetEvent())
	}
	r.setEvents(events, req)
	r.wait, r.format = req.GetWait(), req.GetFormat()
}

func (r *askRequest) ToProto(m proto.Message) {
	req := m.(*granaryv1.AskRequest)
	req.Wait, req.Format = r.wait, r.format
	if len(r.Events) > 0 {
		req.Event = r.Events[0]
	}
}

func (r *askRequest) Decode(data []byte) {
	r.reset(len(data))
	r.wait, r.format = nil, 0
	count := 0
	err := api.Fields(data, func(number protowire.Number, typ protowire.Type, value []byte, n uint64) error {
		if number <= 2 && typ != protowire.BytesType || number == 3 && typ != protowire.VarintType {
			return errWireType(number)
		}
		switch number {
		case 1:
			if count++; count > 1 {
				return errors.New("the event field appears more than once")
			}
			r.add(value, count)
		case 2:
			if r.wait == nil {
				r.wait = &durationpb.Duration{}
			}
			return proto.UnmarshalOptions{Merge: true}.Unmarshal(value, r.wait)
		case 3:
			r.format = granaryv1.StateFormat(n)
		}
		return nil
	})
	r.end(count, err)
}

// waitOf is how long a caller wants to wait.
func waitOf(d *durationpb.Duration) (time.Duration, *answer.Refusal) {
	if d == nil {
		return defaultWait, nil
	}
	if wait := d.AsDuration(); d.CheckValid() == nil && wait > 0 && wait <= api.MaxWait {
		return wait, nil
	}
	return 0, answer.Invalid(answer.InvalidWait, "wait", "must be greater than 0s and at most %v", api.MaxWait)
}

// askFor is EventService.Ask.
func (pub *publisher) askFor(ctx context.Context, in *askRequest) (*granaryv1.AskResponse, error) {
	wait, r := waitOf(in.wait)
	switch {
	case r != nil:
		return nil, r
	case len(in.Events) == 0:
		return nil, answer.Invalid(answer.EmptyBatch, "event", "is required")
	}
	// An import records its progress several times per second. As calls, those records would make it yield to itself.
	if !strings.HasPrefix(in.Events[0].GetGrain(), importlog.Kind.Name+"/") {
		start := pub.noteCall()
		defer pub.noteAnswer(start)
	}
	pub.metrics.events.Inc()
	cost := int64(in.Bytes + costOfEvent)
	if !pub.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer pub.budget.Release(cost)

	group := intake.NewGroup()
	if r := pub.take(ctx, &in.Request, group); r != nil {
		group.Release()
		return nil, r
	}
	if len(group.Refused) > 0 {
		r := group.Refused[0].Refusal.In("event.")
		group.Release()
		pub.metrics.exceptions.Inc()
		return nil, r
	}
	p := group.Parts[0]
	p.Batch.Ask = true
	done := make(chan struct{}, 1)
	group.OnDone = func(*intake.Part) { done <- struct{}{} }
	release := func() {
		p.Batch.Ask = false
		group.Release()
	}
	if err := pub.router.Publish(ctx, p.Shard, &p.Batch, false); err != nil {
		release()
		return nil, answer.Routing(err)
	}
	api.AllowTime(ctx, wait)
	without := pub.await(ctx, p, done, wait)
	out, r := pub.askResponse(p, in.format, without)
	if without == nil {
		release()
	} // else the shard may still come upon the batch: it is left to the garbage collector
	if r != nil {
		pub.metrics.exceptions.Inc()
		return nil, r
	}
	return out, nil
}

// unanswered is why an ask ends without a reply.
type unanswered struct {
	// known tells that the shard has said what became of the event.
	known bool
	why   *answer.Refusal
}

// await waits until the shard is done with an ask: nil if it has a reply, or needs none.
func (pub *publisher) await(ctx context.Context, p *intake.Part, done <-chan struct{}, wait time.Duration) *unanswered {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	out, last := &unanswered{}, lastWord
	select {
	case <-done:
		return nil
	case <-timer.C:
		out.why = &answer.Refusal{Code: codes.DeadlineExceeded, Reason: answer.DeadlineExceeded,
			Message: "no reply after " + wait.String()}
	case <-pub.life.Stopping:
		out.why = answer.Stopping()
	case <-ctx.Done():
		out.why, last = answer.Routing(context.Cause(ctx)), lastWordLate
	}
	pub.router.GiveUp(p.Shard, &p.Batch)
	late := time.NewTimer(last)
	defer late.Stop()
	select {
	case <-done:
		out.known = true
	case <-late.C:
	}
	return out
}

// askResponse is the answer to an ask; without says why it was not waited for to the end.
func (pub *publisher) askResponse(p *intake.Part, format granaryv1.StateFormat, without *unanswered) (*granaryv1.AskResponse, *answer.Refusal) {
	again := "ask again with the same id"
	if p.Batch.Events[0].ID == "" {
		again = "it has no id, so a retry would publish a second event"
	}
	if without != nil && !without.known {
		r := *without.why
		r.Message += "; the event may or may not be journaled: " + again
		return nil, &r
	}
	if r := answer.Batch(&p.Batch); r != nil {
		return nil, r
	}
	result := &p.Results()[0]
	if r := answer.Outcome(result.Outcome, result.Reason); r != nil {
		return nil, placed(r, result)
	}
	if result.Deferred && result.Reply == nil {
		r := *without.why
		r.Message += "; the event is journaled, but its reply is still pending: " + again
		return nil, placed(&r, result)
	}
	out := &granaryv1.AskResponse{Result: answer.Result(result, false)}
	reply := render.ReplyAny(result.Reply)
	if format != granaryv1.StateFormat_STATE_FORMAT_JSON {
		out.Reply = reply
	}
	if reply != nil && format != granaryv1.StateFormat_STATE_FORMAT_PROTOBUF {
		out.Json = render.MessageJSON(string(reply.MessageName()), reply.GetValue())
	}
	return out, nil
}

// placed adds to a refusal where the event is in the journal.
func placed(r *answer.Refusal, result *actors.Result) *answer.Refusal {
	if result.Seq == 0 {
		return r
	}
	return r.With("position", answer.Position(result.Position)).With("seq", strconv.FormatUint(result.Seq, 10)).
		With("duplicate", strconv.FormatBool(result.Duplicate))
}

// askHidden bypasses the gateway's budget, so that a client that exhausts the budget can still be revoked.
func (pub *publisher) askHidden(all *grains.Catalog) api.AskHidden {
	in := intake.New(all, pub.router.Table)
	return func(ctx context.Context, grain string, event, reply proto.Message) error {
		kind, _, _ := strings.Cut(grain, "/")
		if _, ok := all.Kind(kind); !ok {
			return answer.Outcome(actors.LogicMissing, api.MissingKind(kind))
		}
		payload, err := proto.Marshal(event)
		if err != nil {
			return err
		}
		group := intake.NewGroup() // never released: the shard may outlive the call
		req := &intake.Request{Events: []*granaryv1.Event{{Grain: grain,
			Type: string(proto.MessageName(event)), Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}}}
		if refusal := in.Take(req, pub.now(), group); refusal != nil {
			return refusal
		}
		if len(group.Refused) > 0 {
			return group.Refused[0].Refusal
		}
		p, done := group.Parts[0], make(chan struct{}, 1)
		p.Batch.Ask, group.OnDone = true, func(*intake.Part) { done <- struct{}{} }
		if err := pub.router.Publish(ctx, p.Shard, &p.Batch, true); err != nil {
			return answer.Routing(err)
		}
		res, refusal := pub.askResponse(p, granaryv1.StateFormat_STATE_FORMAT_PROTOBUF, pub.await(ctx, p, done, defaultWait))
		if refusal != nil {
			return refusal
		}
		return res.GetReply().UnmarshalTo(reply)
	}
}
