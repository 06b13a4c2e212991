package spec

import (
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const minWait, maxWait = time.Second, 400 * duration.Day

var requiredTimerKeys = []string{"after", "wait", "per"}

// Timers returns the events that are timers. The spec may be nil.
func Timers(s *appv1.Spec) []*appv1.EventSpec {
	return slices.DeleteFunc(slices.Clone(s.GetEvents()), func(e *appv1.EventSpec) bool { return e.Timer == nil })
}

// TimerDepth returns the number of timers among an event and its ancestors.
func TimerDepth(s *appv1.Spec, event string) (depth int) {
	for e := Find(s.Events, event); e != nil; e = Find(s.Events, e.Parent) {
		if e.Timer != nil {
			depth++
		}
	}
	return depth
}

// DescribeTimer returns the keys of a timer with their values, some of which may be empty.
func DescribeTimer(e *appv1.EventSpec) []string {
	t := e.Timer
	var unless []string
	for _, u := range t.Unless {
		unless = append(unless, describeFilter(u.Event, u.Where))
	}
	return []string{"after: " + e.Parent, "wait: " + FormatMicros(t.WaitMicros), "per: " + t.Per,
		"unless: " + strings.Join(unless, " or "), "where: " + t.Where}
}

func (p *parser) timerOptions(n *yaml.Node) map[string]*yaml.Node {
	o := p.options(n, "a timer", "after", "wait", "per", "unless", "where", "owner")
	for _, key := range requiredTimerKeys {
		if o[key] == nil && len(p.problems) == 0 {
			p.fail(n, "a timer needs %s, as in {after: EVENT, wait: 30m, per: ENTITY}", key)
		}
	}
	return o
}

func (p *parser) timer(event, parent *appv1.EventSpec, o map[string]*yaml.Node) {
	event.Fields, event.Id, event.Time = plainFields(parent.Fields), parent.Id, parent.Time
	event.Timer = &appv1.TimerSpec{WaitMicros: p.duration(o["wait"], "wait", minWait, maxWait)}
	if n := o["where"]; n != nil {
		event.Timer.Where, _ = p.condition(n, "where", FieldVariables(parent))
	}
}

// checkTimer takes any event, and reads the keys of a timer that refer to the rest of the file.
func (p *parser) checkTimer(event *appv1.EventSpec, o map[string]*yaml.Node) {
	if event.Timer == nil {
		return
	}
	if Index(p.spec.Rank, event.Name) >= 0 {
		p.fail(o["after"], "%s is a timer, so it cannot ask for a list; remove it from rank", event.Name)
	}
	event.Timer.Per = p.roleOf(Find(p.spec.Events, event.Parent), o["per"], "per")
	if event.Timer.Per == "" {
		return
	}
	for _, n := range p.list(o["unless"], "unless", MaxEvents) {
		p.addCanceller(event, n)
	}
}

func (p *parser) addCanceller(event *appv1.EventSpec, n *yaml.Node) {
	t := event.Timer
	entity := EntityOf(p.spec, t.Per)
	other, where := p.eventFilter(n, "unless")
	switch {
	case other == nil:
	case other.Name == event.Parent && where == "":
		p.fail(n, "%s starts the timer, so it cannot also cancel it each time; select some, as in unless: {event: %[1]s, "+
			"where: CONDITION}", other.Name)
	case other.ShownBy != "", TimerDepth(p.spec, other.Name) > 0:
		p.fail(n, "%s is not sent, so it cannot cancel a timer; name the event that causes it", other.Name)
	case Index(Roles(other, entity), t.Per) < 0:
		p.fail(n, "%s lacks the key of %s (%s); add that field with the same type, using from if its member has another "+
			"name", other.Name, t.Per, DescribeKey(entity))
	default:
		t.Unless = append(t.Unless, &appv1.EventFilter{Event: other.Name, Where: where})
	}
}
