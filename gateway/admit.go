package gateway

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/internal/retry"
)

// shedCall refuses a call before its events are parsed, if its caller has left or admitCall would refuse it.
func (pub *publisher) shedCall(ctx context.Context, events int) error {
	if ctx.Err() != nil {
		return answer.Routing(context.Cause(ctx))
	}
	if pub.flow == nil || events >= bulkEvents {
		return nil
	}
	if refusal := pub.flow.Shed(time.Now()); refusal != nil {
		return overloaded(refusal)
	}
	return nil
}

// admitCall admits a unary write, which may name the keys that it needs. The caller passes the ticket to finishCall.
func (pub *publisher) admitCall(ctx context.Context, source flow.Source, events int, cost int64, keys ...flow.Key,
) (*flow.Ticket, *answer.Refusal) {
	switch {
	case pub.flow == nil:
		return nil, nil
	case events >= bulkEvents:
		return pub.awaitTicket(ctx, source, int(cost), 1, time.After(maxBulkWait))
	}
	decided := make(chan struct{})
	t := &flow.Ticket{Keys: keys, Grant: func() { close(decided) }}
	t.Deadline, _ = ctx.Deadline()
	if pub.flow.Admit(time.Now(), t) {
		select {
		case <-decided:
		case <-ctx.Done():
		}
		if ctx.Err() != nil { // also if the call has just got a place
			t.Abandon()
			pub.flow.Cancel(time.Now(), t)
			return nil, answer.Routing(context.Cause(ctx))
		}
	}
	if t.Refusal != nil {
		return nil, overloaded(t.Refusal)
	}
	return t, nil
}

// overloaded leaves out the key itself, so that [refuse] has few texts to remember.
func overloaded(r *flow.Refusal) *answer.Refusal {
	if r.Key == nil {
		refusal := answer.Overloaded()
		refusal.RetryAfter = r.RetryDelay
		return refusal
	}
	what := "entity"
	if r.Key.Actor {
		what = "actor"
	}
	message := "this " + r.Key.Name + " takes more than its share of an overloaded node; this attempt has stored nothing"
	return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.KeyOverloaded, Message: message,
		Metadata: []string{what, r.Key.Name}}
}

// blameKey turns a shard's refusal of a slow actor into one that names the actor. It returns other errors unchanged.
func (pub *publisher) blameKey(err error, key flow.Key) error {
	if err == nil || pub.flow == nil {
		return err
	}
	if r := answer.Of(err); r.Reason != answer.ShardOverloaded || r.Message != flow.SlowKey {
		return err
	}
	return overloaded(pub.flow.RefuseKey(time.Now(), key))
}

// finishCall is finish for the ticket of a unary write.
func (pub *publisher) finishCall(ctx context.Context, t *flow.Ticket) {
	if t != nil && ctx.Err() != nil {
		t.Abandon()
	}
	pub.finish(t)
}

// skipLatencyIf keeps a call that has waited for something other than its turn from looking like load.
func skipLatencyIf(t *flow.Ticket, stalled bool) {
	if t != nil && stalled {
		t.SkipLatency()
	}
}

// reportRefusedKeys keeps a problem for each entity or type of actor with such a key, until ctx ends.
func (pub *publisher) reportRefusedKeys(ctx context.Context) {
	shown := map[string]bool{}
	for pub.flow != nil && retry.Sleep(ctx, time.Second) {
		current := map[string]bool{}
		for _, key := range pub.flow.RefusedKeys(time.Now()) {
			p := keyProblem(key)
			if !current[p.Subject] {
				current[p.Subject] = true
				pub.broker.Problems.Set(p)
			}
		}
		for subject := range shown {
			if !current[subject] {
				pub.broker.Problems.Clear(problem.KeyOverloaded, subject)
			}
		}
		shown = current
	}
}

func keyProblem(key flow.Key) problem.Problem {
	app, _, text := plan.SplitKey(key.Grain)
	remedy := "if this is an attack, block its source before it reaches Granary; if the key is busy by design, give the " +
		"entity stale"
	if key.Actor {
		remedy = "if this is an attack, block its source before it reaches Granary; otherwise spread the work over more keys"
	}
	return problem.Problem{Condition: problem.KeyOverloaded, Subject: app + "/" + key.Name, Remedy: remedy,
		Message: fmt.Sprintf("app %s: calls for the %s %q are refused, because it takes more than its share", app, key.Name,
			excerpt.Of(text))}
}
