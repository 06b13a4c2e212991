package actorkind

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// An outbox keeps requests until they have results. Each of its records that adds a request, and each of its
// reminders, asks the worker on the shard's leader for an attempt.
//
// An actor's events share one outbox, which orders them. Its reminder repeats until they are sent, so a lost attempt
// needs no recovery. An HTTP request has an outbox of its own, so it delays no other. Version 1 treats that like one
// of events; outbox_http.go has the handlers of version 2.

// EventLane is the lane of the events. That of an HTTP request is its endpoint's name.
const EventLane = "-"

const (
	// An attempt is repeated after half its request's age, but at least this long after its failure or its start.
	afterFailure, afterSilence = time.Second, 2 * time.Second
	// The longest delay is a twentieth of an endpoint's timeout, within these bounds.
	shortestLimit, longestLimit = 5 * time.Second, 5 * time.Minute
)

var outboxes = grains.Kind[*pb.Outbox]{
	Name: app.OutboxKind, Version: 2, Doc: "The events or the HTTP request that an actor has sent.",
	ExpectedStateBytes: MaxStateBytes, FastReplay: true,
	Handlers: grains.Handlers[*pb.Outbox]{grains.On(admit), grains.On(remind), grains.On(endAttempt), grains.On(start),
		grains.On(canceled), grains.On(pause)},
	// Version 1 takes a Cancel because an actor's shard may have activated version 2 a moment before the outbox's.
	Earlier: []grains.Logic[*pb.Outbox]{{Version: 1, Handlers: grains.Handlers[*pb.Outbox]{grains.On(enqueue),
		grains.On(due), grains.On(attempted), grains.On(canceled)}}},
}

// Lane returns the lane of an event or an HTTP request.
func Lane(q *pb.Request) string { return cmp.Or(q.Endpoint, EventLane) }

// OutboxKey returns the key of the outbox for an actor's request. It does not reveal the actor's key.
func OutboxKey(caller string, q *pb.Request) string {
	key := OutboxPrefix(caller, Lane(q))
	if q.Event != "" {
		return key
	}
	return fmt.Sprintf("%s-%x", key, q.Id)
}

// OutboxPrefix starts the keys of an actor's outboxes in one lane.
func OutboxPrefix(caller, lane string) string {
	app, _, _ := SplitKey(caller)
	sum := sha256.Sum256([]byte(caller))
	return fmt.Sprintf("%s%x", Prefix(app, lane), sum[:16])
}

// Operation names the method of ctx that has made an event or an HTTP request.
func Operation(q *pb.Request) string {
	if q.Event != "" {
		return "ctx.send"
	}
	return "ctx.http"
}

// Destination names where an event or an HTTP request goes.
func Destination(q *pb.Request) string {
	if q.Event != "" {
		return "event " + q.Event
	}
	return "endpoint " + q.Endpoint
}

// Deadline returns when an HTTP request stops being retried.
func Deadline(o *pb.Outbound) time.Time { return time.UnixMicro(o.Time + o.Request.Timeout) }

// post takes ownership of a request.
func post(t *grains.Turn, q *pb.Request, chain *pb.Chain) {
	q.Keep = ""
	t.Send(app.OutboxKind+"/"+OutboxKey(t.Key(), q),
		&pb.Outbound{Request: q, Caller: t.Key(), Chain: chain, Time: t.Now().UnixMicro()})
}

func enqueue(t *grains.Turn, s *pb.Outbox, e *pb.Outbound) error {
	s.Queue = append(s.Queue, e)
	if s.Reminder == 0 {
		schedule(t, s, afterSilence)
	}
	return nil
}

func due(t *grains.Turn, s *pb.Outbox, _ *pb.Due) error {
	s.Reminder = 0
	if first := s.Queue[0]; first.Request.Endpoint != "" && !t.Now().Before(Deadline(first)) {
		reason := "the outcome is unknown: no result within " + spec.FormatMicros(first.Request.Timeout)
		if s.Failure != "" {
			reason += "; the last failure was: " + s.Failure
		}
		if s.Untried {
			reason += "; the endpoint was down, paused or busy with other requests"
		}
		finish(t, s, &pb.Result{Request: first.Request.Id, Status: pb.Status_STATUS_FAILED, Text: reason})
	}
	schedule(t, s, afterSilence)
	return nil
}

func attempted(t *grains.Turn, s *pb.Outbox, e *pb.Attempted) error {
	for _, result := range e.Results {
		finish(t, s, result)
	}
	s.Failure = e.Failure
	if e.Failure == "" {
		schedule(t, s, afterSilence)
	} else {
		schedule(t, s, max(afterFailure, time.Duration(e.RetryAfter)*time.Microsecond))
	}
	return nil
}

// finish passes on only the first result of a request, which two workers may have sent.
func finish(t *grains.Turn, s *pb.Outbox, result *pb.Result) {
	i := slices.IndexFunc(s.Queue, func(o *pb.Outbound) bool { return o.Request.Id == result.Request })
	if i < 0 {
		return
	}
	o := s.Queue[i]
	s.Queue = slices.Delete(s.Queue, i, i+1)
	q, failed := o.Request, result.Status != pb.Status_STATUS_UNSPECIFIED
	if failed {
		_, actor, key := SplitKey(o.Caller)
		t.Send(OutletOf(o.Caller), &pb.Incidents{Name: Lane(q), OfLane: true, Failures: 1, LastFailure: &pb.Incident{
			Time: t.Now().UnixMicro(), Key: actor + "/" + key, Method: cmp.Or(q.Event, q.IdempotencyKey), Reason: result.Text}})
	}
	if !failed || q.Then != "" { // only a dead letter needs the rest
		q = &pb.Request{Event: q.Event, Endpoint: q.Endpoint, Then: q.Then}
	}
	result.Outbound, result.Chain = q, o.Chain
	t.Send(app.ActorGrain(o.Caller), result)
}

// schedule replaces the reminder, or deletes an empty outbox with its copies of the requests.
func schedule(t *grains.Turn, s *pb.Outbox, atLeast time.Duration) {
	if len(s.Queue) == 0 {
		t.Delete()
		return
	}
	first := s.Queue[0]
	limit := min(max(time.Duration(first.Request.Timeout)*time.Microsecond/20, shortestLimit), longestLimit)
	age := t.Now().Sub(time.UnixMicro(first.Time))
	delay := max(min(age/2, limit), atLeast)
	if first.Request.Endpoint != "" {
		delay = max(0, min(delay, Deadline(first).Sub(t.Now())))
	}
	setReminder(t, s, delay, &pb.Due{Since: first.Time, Failure: s.Failure})
}

func setReminder(t *grains.Turn, s *pb.Outbox, delay time.Duration, due *pb.Due) {
	if s.Reminder != 0 {
		t.Cancel(s.Reminder)
	}
	s.Reminder = t.After(delay, due)
}
