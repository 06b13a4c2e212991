package actorkind

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/script"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func findID[T interface{ GetId() int64 }](sorted []T, id int64) (index int, found bool) {
	return slices.BinarySearchFunc(sorted, id, func(item T, id int64) int { return cmp.Compare(item.GetId(), id) })
}

func requestBytes(q *pb.Request) int64 {
	names := len(q.To) + len(q.Method) + len(q.Event) + len(q.Endpoint) + len(q.IdempotencyKey)
	return int64(document.NodeBytes+names+len(q.Then)+len(q.Keep)) + q.EventBytes
}

// pending returns a request as its actor keeps it. The size of an event counts, which bounds the actor's outbox.
func pending(q *pb.Request) *pb.Request {
	kept := &pb.Request{Id: q.Id, To: q.To, Method: q.Method, Then: q.Then, Keep: q.Keep, Event: q.Event,
		Endpoint: q.Endpoint, Timeout: q.Timeout, IdempotencyKey: q.IdempotencyKey}
	if q.Event != "" {
		kept.EventBytes = int64(len(q.Args))
	}
	return kept
}

func called(t *grains.Turn, s *pb.Actor, e *pb.Call, o *pb.Outcome) error {
	sender, fromActor := t.Sender()
	if fromActor && e.Request == 0 {
		return applyUnawaited(t, s, &pb.Failed{Method: e.Method, Args: e.Args}, o)
	}
	result := &pb.Result{Status: o.Status, Text: o.Text}
	switch {
	case o.Deferred != 0 && fromActor:
		addWaiter(t, s, &pb.Waiter{Id: o.Deferred, Caller: sender.Key, Request: e.Request})
	case o.Deferred != 0:
		addWaiter(t, s, &pb.Waiter{Id: o.Deferred, Token: t.Defer()})
	case !fromActor:
		t.Reply(result)
	}
	err := apply(t, s, e.Method, o)
	if fromActor && o.Deferred == 0 { // it follows the turn's calls, as the return of a function would
		resolve(t, &pb.Waiter{Caller: sender.Key, Request: e.Request}, result, o.Chain)
	}
	return err
}

func gotResult(t *grains.Turn, s *pb.Actor, e *pb.Result, o *pb.Outcome) error {
	q := takeRequest(s, e.Request)
	unawaited := e.Outbound != nil && e.Outbound.Then == ""
	switch {
	case o.Status == pb.Status_STATUS_DROPPED:
		if !unawaited || e.Status != pb.Status_STATUS_UNSPECIFIED {
			report(t, &pb.Incidents{Dropped: 1})
		}
		eraseIfNew(t)
		return nil
	case unawaited:
		return applyUnawaited(t, s, &pb.Failed{Method: Operation(e.Outbound), Outbound: e.Outbound}, o)
	}
	return applyUnawaited(t, s, &pb.Failed{Method: q.Then, Args: script.ResultArguments(q.Keep, e)}, o)
}

// takeRequest returns nil unless the actor waits for a request.
func takeRequest(s *pb.Actor, id int64) *pb.Request {
	i, found := findID(s.Requests, id)
	if !found {
		return nil
	}
	q := s.Requests[i]
	s.Requests = slices.Delete(s.Requests, i, i+1)
	s.Bytes -= requestBytes(q)
	return q
}

func retried(t *grains.Turn, s *pb.Actor, e *pb.Failed, o *pb.Outcome) error {
	if e.Outbound != nil {
		post(t, e.Outbound, nil)
		return nil
	}
	if e.Timer != nil {
		removeTimer(s, e.Timer.Name)
	}
	return apply(t, s, e.Method, o)
}

// eraseIfNew removes the grain that a late message has created for an erased actor.
func eraseIfNew(t *grains.Turn) {
	if t.Seq() == 1 {
		t.Delete()
	}
}

// applyUnawaited makes the dead letter of a failure in a further turn, because a dead letter can have no effects.
func applyUnawaited(t *grains.Turn, s *pb.Actor, call *pb.Failed, o *pb.Outcome) error {
	if o.Status == pb.Status_STATUS_FAILED {
		call.Reason = o.Text + origin(t, call.Method)
		t.Send(t.Grain().String(), call)
		s.Deleted = 0 // the dead letter must not be erased
	}
	return apply(t, s, call.Method, o)
}

// origin names the call of a dead letter, whose own sender is its actor.
func origin(t *grains.Turn, method string) string {
	sender, _ := t.Sender()
	if sender.Kind != app.ActorKind || sender.Key == t.Key() {
		return " (in " + method + ")"
	}
	_, name, _ := strings.Cut(sender.Key, "/")
	return " (in " + method + ", from " + name + ")"
}

func apply(t *grains.Turn, s *pb.Actor, method string, o *pb.Outcome) error {
	if o.Status == pb.Status_STATUS_FAILED {
		reportFailure(t, method, o)
	}
	if o.Status != pb.Status_STATUS_UNSPECIFIED {
		return nil
	}
	if s.State == nil {
		s.State, s.Deleted = &pb.Node{Json: document.Object}, 0
	}
	for _, change := range o.Changes {
		growth, err := document.Apply(s.State, change)
		if err != nil {
			return err
		}
		s.Bytes += growth
	}
	s.LastId = max(s.LastId, o.LastId)
	for _, q := range o.Requests {
		request(t, s, q, o.Chain)
	}
	for _, a := range o.Answers {
		answer(t, s, a, o.Chain)
	}
	for _, value := range o.Published {
		app, actor, key := SplitKey(t.Key())
		t.Send(outletOf(t.Key()),
			&appv1.ActorMessage{App: app, Actor: actor, Key: key, Json: value, Time: timestamppb.New(t.Now())})
	}
	if o.Deleted {
		forget(t, s, o.Chain)
	} else {
		setTimers(t, s, o.Timers)
	}
	return nil
}

func request(t *grains.Turn, s *pb.Actor, q *pb.Request, chain *pb.Chain) {
	if q.Id != 0 {
		kept := pending(q)
		s.Requests = append(s.Requests, kept)
		s.Bytes += requestBytes(kept)
	}
	if q.To == "" {
		post(t, q, chain)
		return
	}
	t.Send(app.ActorGrain(sibling(t.Key(), q.To)), &pb.Call{Method: q.Method, Args: q.Args, Request: q.Id, Chain: chain})
}

// addWaiter sometimes drops the clients that can no longer ask for their results, and always does so at the limit.
func addWaiter(t *grains.Turn, s *pb.Actor, w *pb.Waiter) {
	if len(s.Waiters)%(MaxPending/100) == 0 {
		s.Waiters = slices.DeleteFunc(s.Waiters, expiredAt(t.Now()))
	}
	s.Waiters = append(s.Waiters, w)
}

func expiredAt(now time.Time) func(*pb.Waiter) bool {
	return func(w *pb.Waiter) bool { return w.Token != "" && now.Sub(script.IDTime(w.Id)) > RetryWindow }
}

func answer(t *grains.Turn, s *pb.Actor, a *pb.Answer, chain *pb.Chain) {
	a.Chain = chain
	if owner := sibling(t.Key(), a.To); owner != t.Key() {
		t.Send(app.ActorGrain(owner), a)
		return
	}
	i, found := findID(s.Waiters, a.Waiter)
	if found { // otherwise it was answered before, or nobody has waited
		resolve(t, s.Waiters[i], &pb.Result{Text: a.Json}, chain)
		s.Waiters = slices.Delete(s.Waiters, i, i+1)
	}
}

func gotAnswer(t *grains.Turn, s *pb.Actor, e *pb.Answer) error {
	answer(t, s, e, e.Chain)
	eraseIfNew(t)
	return nil
}

func resolve(t *grains.Turn, w *pb.Waiter, result *pb.Result, chain *pb.Chain) {
	if w.Token != "" {
		result.Deferred = true
		t.Answer(w.Token, result)
		return
	}
	result.Request, result.Chain = w.Request, chain
	t.Send(app.ActorGrain(w.Caller), result)
}

// forget deletes an actor for its script. The grain stays for the [RetryWindow], so that the turn's answers arrive
// and a retry gets its first result.
func forget(t *grains.Turn, s *pb.Actor, chain *pb.Chain) {
	abandonWaiters(t, s, chain)
	*s = pb.Actor{LastId: s.LastId, Reminder: s.Reminder, Wake: s.Wake, Deleted: t.Now().UnixMicro()}
	wakeBy(t, s, s.Deleted+RetryWindow.Microseconds())
}

func erase(t *grains.Turn, s *pb.Actor, e *pb.Erase) error {
	if e.IdleSince != 0 && t.Seq() > 1 && e.IdleSince != t.Seq()-1 {
		return grains.Reject("the actor has been used since it was found idle")
	}
	abandonWaiters(t, s, nil)
	t.Delete()
	return nil
}
