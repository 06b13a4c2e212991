package plan

import (
	"math"
	"strconv"
	"time"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/spec"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxListenedBytes bounds the fields that a script gets, which share the value of the owner's turn with its lines.
const maxListenedBytes = 80 << 10

// Listener is a type of actor that a type of event calls.
type Listener struct{ Actor, KeyField string }

func (v *Version) findListeners(e *Event) {
	for _, a := range v.Actors {
		if listened := spec.Find(a.Events, e.Name); listened != nil {
			e.Listeners = append(e.Listeners, Listener{a.Name, listened.KeyField})
		}
	}
}

// checkListeners refuses a new event that an actor could not get. That includes its timers, which have its fields.
func (e *Event) checkListeners(row Row) *FieldError {
	for _, child := range e.children {
		if child.Each != "" {
			continue
		}
		if fault := child.checkListeners(row); fault != nil {
			return fault
		}
	}
	if e.Listeners == nil {
		return nil
	}
	for _, l := range e.Listeners {
		key := e.FieldKey(row, l.KeyField)
		if err := CheckActorKey(e.app, l.Actor, key); err != nil && key != "" {
			return fieldError(l.KeyField, "%v", err)
		}
	}
	if size := len(e.scriptFields(row)); size > maxListenedBytes {
		return fieldError("", "the event's fields have %d KiB as an actor gets them; at most %d KiB are allowed", size>>10,
			maxListenedBytes>>10)
	}
	return nil
}

// Actors returns those that an event calls, as ACTOR/KEY. An event without a key calls none of that type.
func (e *Event) Actors(row Row) (names []string) {
	for _, l := range e.Listeners {
		key := e.FieldKey(row, l.KeyField)
		if CheckActorKey(e.app, l.Actor, key) == nil {
			names = append(names, l.Actor+"/"+key)
		}
	}
	return names
}

// ListenerArguments returns those of a listener's method, as JSON. The decision may be nil.
func (e *Event) ListenerArguments(row Row, d *appv1.Decision) string {
	return `{"decision":` + ScriptDecision(d) + `,"event":` + e.scriptFields(row) + "}"
}

func (e *Event) scriptFields(row Row) string {
	object := &actorv1.Node{Json: document.Object}
	for i, f := range e.Fields {
		object.Children = append(object.Children, scriptValue(f.Name, row[i], f.Members))
	}
	return document.JSON(object)
}

// ScriptDecision returns the JSON in which a script gets a decision, or null for none.
func ScriptDecision(d *appv1.Decision) string {
	if d.GetOutcome() == "" {
		return "null"
	}
	matched := &actorv1.Node{Name: "matched", Json: document.Array}
	for _, rule := range d.Matched {
		matched.Children = append(matched.Children, scriptValue("", rule, nil))
	}
	scores := &actorv1.Node{Name: "scores", Json: document.Object}
	for _, s := range d.Scores {
		var value any
		if s.Value != nil {
			value = *s.Value
		}
		if !s.Shadow {
			scores.Children = append(scores.Children, scriptValue(s.Model, value, nil))
		}
	}
	return document.JSON(&actorv1.Node{Json: document.Object, Children: []*actorv1.Node{
		scriptValue("degraded", len(d.Unavailable) > 0, nil), scriptValue("id", d.Id, nil), matched,
		scriptValue("outcome", d.Outcome, nil), scriptValue("rule", d.Rule, nil), scores}})
}

// scriptValue converts a value of a [Row]. A time becomes whole Unix seconds, as ctx.now is.
func scriptValue(name string, value any, members []*appv1.Field) *actorv1.Node {
	n := &actorv1.Node{Name: name, Json: "null"}
	switch v := value.(type) {
	case string:
		n.Json = document.Quote(v)
	case bool:
		n.Json = strconv.FormatBool(v)
	case int64:
		n.Json = strconv.FormatInt(v, 10)
	case time.Time:
		n.Json = strconv.FormatInt(v.Unix(), 10)
	case float64:
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			n.Json = document.FormatFloat(v)
		}
	case []any:
		n.Json = document.Array
		for _, element := range v {
			n.Children = append(n.Children, scriptValue("", element, members))
		}
	case map[string]any:
		n.Json = document.Object
		for _, m := range members {
			n.Children = append(n.Children, scriptValue(m.Name, v[m.Name], m.Members))
		}
	}
	return n
}
