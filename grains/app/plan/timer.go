package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/timer"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// timerRollout is how long some owner may not know a new timer, and so would not report the event that cancels it.
const timerRollout = time.Second

// trigger is what a type of event does to a timer.
type trigger struct {
	// event is the timer's own.
	event  *appv1.EventSpec
	starts bool
	per    *Target
	where  *rule.Expression
	since  int64
}

// TimerKey returns the key of the grain with the timers of an entity's grain key. It does not reveal that key.
func TimerKey(grainKey string) string {
	app, _, _ := strings.Cut(grainKey, "/")
	sum := sha256.Sum256([]byte(grainKey))
	return app + "/" + hex.EncodeToString(sum[:16])
}

// resolveTimers notes since when the app has each timer of a new version.
func resolveTimers(app *pb.App, v *pb.Version) {
	for _, e := range spec.Timers(v.Spec) {
		t := &pb.TimerVersion{Name: e.Name}
		switch earlier, former := spec.Find(app.Active.GetTimers(), e.Name), RestoredTimer(app, v, e.Name); {
		case former != nil:
			restored := slices.Concat(former.Timer.Restored, earlier.GetRestored(), []int64{former.Replaced})
			restored = slices.Compact(slices.Sorted(slices.Values(restored)))
			t.Since, t.Restored = former.Timer.Since, restored[max(0, len(restored)-maxFormerTimers):]
		case earlier != nil:
			t.Since, t.Restored = earlier.Since, earlier.Restored
		case app.Active != nil:
			t.Since = v.Applied
		}
		v.Timers = append(v.Timers, t)
	}
	if len(v.Timers) == 0 && len(app.Active.GetTimers()) > 0 {
		v.Timers = []*pb.TimerVersion{{}} // keeps the worker, which ends the removed timers
	}
}

// compileTriggers puts a start last, so an event that would also cancel the timer only cancels it.
func (v *Version) compileTriggers(e *Event) *rule.Fault {
	for _, declared := range spec.Timers(v.Spec) {
		start := &appv1.EventFilter{Event: declared.Parent, Where: declared.Timer.Where}
		for _, filter := range append(slices.Clip(declared.Timer.Unless), start) {
			if filter.Event != e.Name {
				continue
			}
			where, fault := e.compileOptional(filter.Where)
			if fault != nil {
				return fault
			}
			e.triggers = append(e.triggers, trigger{event: declared, starts: filter == start, where: where,
				per: e.Target(declared.Timer.Per), since: spec.Find(v.Timers, declared.Name).GetSince()})
		}
	}
	return nil
}

// key returns the [TimerKey] that an event reaches, or "".
func (t *trigger) key(row Row) string {
	key := t.per.GrainKey(row)
	if key == "" {
		return ""
	}
	if t.where != nil {
		result, _ := t.where.EvaluateChecked(row, new(rule.NewBudget(row)))
		if result != true {
			return ""
		}
	}
	return TimerKey(key)
}

// hasTriggers reports whether the event starts or cancels a timer in either version, or a former one.
func (s *Stored) hasTriggers() bool {
	has := func(e *Event) bool { return e != nil && len(e.triggers) > 0 }
	return s.event.Mark == nil && (has(s.Event) || has(s.pending) || s.app.formerTriggers[s.event.Type] != nil)
}

// TimerSignals returns the inputs that the event with a record gives to the timers of the versions after an apply time.
// Only a live event starts a timer, and only one of the active version. Any other can still cancel an earlier start.
func (s *Stored) TimerSignals(owner string, seq uint64, after int64) (signals []*pb.TimerSignal) {
	if !s.hasTriggers() {
		return nil
	}
	id := max(1, xxhash.Sum64(fmt.Append(nil, owner, " ", s.arrived, " ", s.event.Time, " ", s.event.Type, s.event.Json)))
	live := !s.event.History && WhyTooLateForTimers(s.event, s.Time, s.arrived) == ""
	for r := range s.readings(after) {
		for _, t := range r.event.triggers {
			in, age := &pb.TimerInput{Id: id, Time: s.Time}, s.arrived-s.Time
			key, wait := t.key(r.row), t.event.Timer.WaitMicros
			if key == "" || age > max(wait, timer.Memory.Microseconds()) {
				continue
			}
			running := r.event == s.Event && s.arrived >= t.since+timerRollout.Microseconds()
			if t.starts && live && running {
				in.Deadline, in.Queue = in.Time+wait, s.queueOf(t.event.Name)
				in.Record = &pb.RecordRef{Owner: owner, Seq: seq, Arrived: s.arrived}
			}
			signals = append(signals, &pb.TimerSignal{Key: key, Name: t.event.Name, Input: in})
		}
	}
	if s.app.Active.Applied > after {
		signals = s.withFormerSignals(signals, id)
	}
	return signals
}

// IsImported reports whether an import has stored the event, or the one from which it descends.
func (s *Stored) IsImported() bool { return s.event.ImportId != "" || s.event.Cause.GetImported() }

// queueOf returns the shared queue for the timers of an import, which wait for its end.
func (s *Stored) queueOf(timer string) string {
	if s.IsImported() {
		return ""
	}
	return s.app.Active.QueueOf(timer)
}

// WhyTooLateForTimers says why a live event can start no timer, or returns "".
func WhyTooLateForTimers(e *pb.Event, at, arrived int64) string {
	switch {
	case e.History:
		return ""
	case arrived-at >= timer.Memory.Microseconds():
		return "the event's time is over 32 days ago"
	case e.PredatesFeed:
		return "the event and its message are older than their subscription"
	}
	return ""
}

// SelectingTimer returns the name of a timer whose after and where select the event or one of its lines, or "".
func (s *Stored) SelectingTimer() string {
	if s.Event == nil {
		return ""
	}
	for _, t := range s.Event.triggers {
		if t.starts && t.key(s.Row) != "" {
			return t.event.Name
		}
	}
	if !slices.ContainsFunc(s.Event.children, func(child *Event) bool { return len(child.triggers) > 0 }) {
		return ""
	}
	for _, line := range s.Lines() {
		if name := line.SelectingTimer(); name != "" {
			return name
		}
	}
	return ""
}

// TimerEvent returns the event that a timer makes of this one at a deadline, and the timer's [TimerKey]. The key is
// empty if this event would not start that timer in the active version.
func (s *Stored) TimerEvent(name string, deadline int64) (text, key string) {
	if s.Event == nil {
		return "", ""
	}
	i := slices.IndexFunc(s.Event.triggers, func(t trigger) bool { return t.starts && t.event.Name == name })
	if i < 0 || s.arrived < s.Event.triggers[i].since {
		return "", ""
	}
	row := slices.Clone(s.Row)
	if s.Event.time >= 0 {
		row[s.Event.time] = time.UnixMicro(deadline).UTC()
	}
	return FlatJSON(s.Event.Fields, row), s.Event.triggers[i].key(s.Row)
}
