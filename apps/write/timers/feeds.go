package timers

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/timer"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// concerning selects the feeds that a queue waits for. The shared one may have any timer.
func concerning(v *plan.Version, queue string) func(ordered.Feed) bool {
	return func(f ordered.Feed) bool {
		for _, t := range spec.Timers(v.Spec) {
			concerns := func(event string) bool { return v.Concerns(event, t.Name) }
			if (queue == "" || v.QueueOf(t.Name) == queue) && slices.ContainsFunc(eventsOf(v, f), concerns) {
				return true
			}
		}
		return false
	}
}

// eventsOf returns the types of events that a feed delivers.
func eventsOf(v *plan.Version, f ordered.Feed) []string {
	if f.Source != "" {
		return v.SourceEvents(f.Source)
	}
	return []string{f.Type}
}

// queueing is how long a due timer may take to join its queue.
const queueing = 3e6

// Counted returns the timers whose events count in the decisions on some feeds.
func (s *Service) Counted(ctx context.Context, name string, feeds []ordered.Feed) (all []ordered.Timer, _ error) {
	a, err := s.Apps.Load(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, t := range spec.Timers(a.Active.Spec) {
		if counted := describe(a.Active, t.Name, feeds); len(counted.CountedBy) > 0 {
			all = append(all, counted)
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	r := &round{Service: s, name: name, app: a}
	err = r.load(ctx)
	for i := 0; err == nil && i < len(all); i++ {
		err = r.noteOldest(ctx, &all[i])
	}
	return all, err
}

// describe returns what the app says about a timer.
func describe(v *plan.Version, name string, feeds []ordered.Feed) ordered.Timer {
	t := ordered.Timer{Name: name, Delay: queueing}
	for e := v.Event(name); e != nil; e = v.Event(e.Parent) {
		if e.Timer != nil {
			t.Wait += e.Timer.WaitMicros
			t.Delay += timer.LateGrace.Microseconds()
		}
	}
	starts := func(event string) bool { return v.Causes(event, name) }
	counts := func(event string) bool { return v.DecisionsCount(event, name) }
	for _, f := range feeds {
		if slices.ContainsFunc(eventsOf(v, f), starts) {
			t.StartedBy = append(t.StartedBy, f.Name)
		}
		if slices.ContainsFunc(eventsOf(v, f), counts) {
			t.CountedBy = append(t.CountedBy, f.Name)
		}
	}
	return t
}

// noteOldest finds the first record of the timer's own queue, and of the shared one.
func (r *round) noteOldest(ctx context.Context, t *ordered.Timer) error {
	own := r.queueOf(&pb.TimerInput{Queue: r.app.Active.QueueOf(t.Name)})
	for _, q := range []*queue{r.shared(), own} {
		records, _, err := r.readQueue(ctx, q)
		if err != nil {
			return err
		}
		if len(records) == 0 {
			continue
		}
		due := &pb.TimerDue{}
		err = due.UnmarshalVT(records[0].Payload)
		if err != nil {
			return err
		}
		if t.Queued == 0 {
			t.Deadline, t.Queued = due.Deadline, records[0].Time
		}
		t.Deadline, t.Queued = min(t.Deadline, due.Deadline), min(t.Queued, records[0].Time)
	}
	return nil
}
