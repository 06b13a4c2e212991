package apptest

import (
	"context"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/messaging/ordered"
)

// advance moves the clock, and does the work of a node's background workers on the way. It leaves the timers that are
// due at the end.
func (n *node) advance(ctx context.Context, to time.Time) error {
	for n.shard.Now().UnixMicro() < to.UnixMicro() && ctx.Err() == nil {
		err := n.fireTimers(ctx)
		if err == nil {
			err = n.shard.Advance(n.expiry.nextStop(to))
		}
		if err == nil {
			err = n.scripts.check()
		}
		if err == nil {
			err = n.dispatch(ctx)
		}
		if err == nil {
			err = n.expireKeys(ctx)
		}
		if err == nil {
			err = n.dispatch(ctx) // an actor that waited for an expired one has got an error
		}
		if err != nil {
			return err
		}
	}
	n.dropCopies()
	return ctx.Err()
}

// dropCopies makes the next event read the current states, whatever the file's stale allows.
func (n *node) dropCopies() { n.shard.Clock.Sleep(spec.MaxStale) }

// fireTimers runs the app's timer worker, which has new work only after a reminder.
func (n *node) fireTimers(ctx context.Context) error {
	for n.reminders != n.shard.Stats().Reminders {
		n.reminders = n.shard.Stats().Reminders
		err := n.Timers.Fire(ctx, n.name)
		if err == nil {
			err = n.dispatch(ctx) // an actor's event can start a timer that is due at once
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DeliverInOrder implements [timers.Ingest]. It passes the events of timers on one by one, and notes their responses.
func (n *node) DeliverInOrder(ctx context.Context, _ string, events []ordered.Event) (all []actors.Result, _ error) {
	for _, e := range events {
		result, err := n.deliver(ctx, e)
		if err != nil {
			return all, err
		}
		all = append(all, result)
	}
	return all, nil
}

func (n *node) deliver(ctx context.Context, e ordered.Event) (actors.Result, error) {
	n.dropCopies()
	event := n.app.Event(e.Type)
	r, err := n.preview(ctx, event, e.JSON)
	if err != nil {
		return actors.Result{}, err
	}
	results, err := n.Ingest.DeliverInOrder(ctx, n.name, []ordered.Event{e})
	if err != nil {
		return actors.Result{}, err
	}
	result := results[0]
	if result.Outcome != actors.Folded || result.Duplicate {
		return result, nil
	}
	n.remember(event, event.ID(r.row), &r, false)
	stored, _, err := eventlog.DecodeReply(result.Reply)
	if err == nil && stored.Judgment != nil {
		event.AddFeatures(stored.Judgment.Decision, stored.Judgment.Values)
		r.setDecision(stored.Judgment.Decision)
	}
	n.noteFired(e.Type, r)
	return result, err
}

func (n *node) noteFired(name string, r response) {
	r.count = n.fired[name].count + 1
	n.fired[name] = r
}

func (n *node) takeFired(name string) response {
	r := n.fired[name]
	delete(n.fired, name)
	return r
}
