package plan

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/timer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An edit may remove a timer, or change what cancels it. While its timers can be pending, owners also send the
// cancellations of the former definition. Those take effect only if a later version restores it.

// maxFormerTimers also bounds the list of those that a timer has restored.
const maxFormerTimers = 64

// FormerTimersAfter returns an app's former timers once a version becomes active at a journal time. Turns compute
// them, so this logic must not change.
func FormerTimersAfter(app *pb.App, next *pb.Version, now int64) []*pb.FormerTimer {
	isOver := func(f *pb.FormerTimer) bool { return now >= keptUntil(f) || sameTimer(f.Spec, next.Spec, f.Timer.Name) }
	all := slices.DeleteFunc(slices.Clone(app.FormerTimers), isOver)
	active := app.Active.GetSpec()
	for _, e := range spec.Timers(active) {
		if !sameTimer(active, next.Spec, e.Name) {
			version := spec.Find(app.Active.Timers, e.Name)
			all = append(all, &pb.FormerTimer{Spec: timerPart(active, e), Timer: version, Replaced: now})
		}
	}
	return all[max(0, len(all)-maxFormerTimers):]
}

// RestoredTimer returns the former timer that a new version brings back under a name, or nil.
func RestoredTimer(app *pb.App, v *pb.Version, name string) *pb.FormerTimer {
	for _, f := range app.FormerTimers {
		if f.Timer.Name == name && v.Applied < keptUntil(f) && sameTimer(f.Spec, v.Spec, name) {
			return f
		}
	}
	return nil
}

// keptUntil returns when the last pending timer of a former one has been ended.
func keptUntil(f *pb.FormerTimer) int64 {
	return f.Replaced + spec.Find(f.Spec.Events, f.Timer.Name).Timer.WaitMicros + timer.RequeueAfter.Microseconds()
}

// sameTimer reports whether the same events start and cancel a timer in two specs, for the same keys. The first spec
// must have it.
func sameTimer(a, b *appv1.Spec, name string) bool {
	before, after := spec.Find(a.Events, name), spec.Find(b.Events, name)
	if after.GetTimer() == nil || after.Parent != before.Parent {
		return false
	}
	withWait := proto.CloneOf(before.Timer)
	withWait.WaitMicros = after.Timer.WaitMicros
	prefix := func(s *appv1.Spec) string { return Prefix(s.App, spec.EntityOf(s, before.Timer.Per)) }
	return proto.Equal(withWait, after.Timer) && prefix(a) == prefix(b)
}

// timerPart returns the part of a spec that finds the events and the keys of a timer.
func timerPart(s *appv1.Spec, declared *appv1.EventSpec) *appv1.Spec {
	part := keySpec(s, spec.EntityOf(s, declared.Timer.Per))
	part.Events = []*appv1.EventSpec{{Name: declared.Name, Parent: declared.Parent, Timer: declared.Timer}}
	for _, e := range s.Events {
		cancels := func(f *appv1.EventFilter) bool { return f.Event == e.Name }
		if e.Name == declared.Parent || slices.ContainsFunc(declared.Timer.Unless, cancels) {
			part.Events = append(part.Events, &appv1.EventSpec{Name: e.Name, Fields: e.Fields, Time: e.Time})
		}
	}
	return part
}

// formerTrigger is an event that started or cancelled a [pb.FormerTimer].
type formerTrigger struct {
	event           *Event
	replaced, until int64
}

func (a *App) compileFormerTimers(state *pb.App) error {
	a.formerTriggers = map[string][]formerTrigger{}
	for _, f := range state.FormerTimers {
		v, err := Compile(&pb.Version{Spec: f.Spec})
		if err != nil {
			return err
		}
		for _, e := range v.Events {
			if len(e.triggers) > 0 {
				a.formerTriggers[e.Name] = append(a.formerTriggers[e.Name], formerTrigger{e, f.Replaced, keptUntil(f)})
			}
		}
	}
	return nil
}

// withFormerSignals adds the cancellations of former timers, except for the timers that some signal reaches anyway.
func (s *Stored) withFormerSignals(signals []*pb.TimerSignal, id uint64) []*pb.TimerSignal {
	current := signals
	for _, f := range s.app.formerTriggers[s.event.Type] {
		if s.arrived >= f.until {
			continue
		}
		row := f.event.DefaultTime(f.event.Read(s.event.Json), s.fallback)
		for _, t := range f.event.triggers {
			key := t.key(row)
			reaches := func(other *pb.TimerSignal) bool { return other.Key == key && other.Name == t.event.Name }
			if key != "" && !slices.ContainsFunc(current, reaches) {
				in := &pb.TimerInput{Id: id, Time: f.event.Time(row, s.fallback), Former: f.replaced}
				signals = append(signals, &pb.TimerSignal{Key: key, Name: t.event.Name, Input: in})
			}
		}
	}
	return signals
}
