package appjson

import (
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// withJSON adds a member whose value is valid JSON.
func (o Object) withJSON(name, text string) Object { return append(o.member(name), text...) }

// ActorResult returns the response to a call.
func ActorResult(res *appv1.CallActorResponse) Object {
	return Object{}.withJSON("result", res.Json)
}

// Actor returns an actor's state, and what it waits for, if anything.
func Actor(res *appv1.GetActorResponse) Object {
	var timers, calls []Object
	for _, t := range res.Timers {
		timers = append(timers,
			Object{}.With("name", t.Name).With("due", t.Due.AsTime()).With("method", t.Method).withJSON("args", t.Json))
	}
	for _, q := range res.Requests {
		calls = append(calls,
			Object{}.With("actor", q.To).With("method", q.Method).With("then", q.Then).With("time", q.Time.AsTime()))
	}
	out := Object{}.withJSON("state", res.Json)
	if len(timers) > 0 {
		out = out.With("timers", timers)
	}
	if len(calls) > 0 {
		out = out.With("calls", calls)
	}
	if res.Waiters > 0 {
		out = out.With("waiters", res.Waiters)
	}
	return out
}
