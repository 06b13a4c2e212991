package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
)

// Due timers wait in queues. They share one only if one timer depends on the other, so neither a burst nor a slow feed
// delays an unrelated timer.

// QueueOf returns the queue of a timer. One that the version lacks has its own, which no worker reads.
func (v *Version) QueueOf(timer string) string {
	if queue, ok := v.queues[timer]; ok {
		return queue
	}
	return timer
}

// assignQueues names each queue after the first of its timers.
func (v *Version) assignQueues() {
	timers := spec.Names(spec.Timers(v.Spec))
	v.queues = map[string]string{}
	var join func(timer, queue string)
	join = func(timer, queue string) {
		if v.queues[timer] != "" {
			return
		}
		v.queues[timer] = queue
		for _, other := range timers {
			if v.follows(timer, other) || v.follows(other, timer) {
				join(other, queue)
			}
		}
	}
	for _, timer := range timers {
		join(timer, timer)
	}
}

// follows reports whether the events of another timer start a timer, or can change a decision that it causes.
func (v *Version) follows(timer, other string) bool {
	depends := func(e *Event) bool { return e.Decider != nil && v.Causes(timer, e.Name) && v.decidesBy(e, other) }
	return v.Causes(other, timer) || slices.ContainsFunc(v.Events, depends)
}

// decidesBy reports whether a rule or a model of an event reads a feature that the events of a timer can change.
func (v *Version) decidesBy(e *Event, timer string) bool {
	var changed []int
	for _, t := range e.Targets {
		for i, f := range t.Features {
			if v.Causes(timer, f.Event) || v.Causes(timer, f.Since) || v.causesLabel(timer, spec.LabelsOf(v.Spec, f)) {
				changed = append(changed, t.FirstColumn+i)
			}
		}
	}
	isChanged := func(column int) bool { return slices.Contains(changed, column) }
	inputs := e.Decider.Inputs()
	for _, m := range e.Decider.Models {
		inputs = append(inputs, m.columns...)
	}
	return slices.ContainsFunc(inputs, func(column int) bool { return e.DependsOn(column, isChanged) })
}

// causesLabel reports whether a type of event, or one that is made from it, gives one of some labels.
func (v *Version) causesLabel(name string, labels []string) bool {
	gives := func(l *LabelSource) bool { return slices.Contains(labels, l.Name) }
	return slices.ContainsFunc(v.Events, func(e *Event) bool {
		return v.Causes(name, e.Name) && slices.ContainsFunc(e.Gives, gives)
	})
}
