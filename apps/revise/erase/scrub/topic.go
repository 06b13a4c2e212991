package scrub

import (
	"bytes"
	"encoding/base64"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// Topic says how to read the messages of a topic. Any that it does not explain lose only the distinct texts.
type Topic struct {
	Name string
	// Events returns those that a message has for the app. It may be nil.
	Events func(*messagingv1.Message) []Event
	// Computed says that a view writes rows with the app's data there. Columns may have the key, like the scope's names.
	Computed bool
	Columns  []string
}

// Event is a part of a message that a feed delivers.
type Event struct {
	// Path leads to it in the message. It is empty if the event is the whole message.
	Path []string
	// Type is empty for an item that has no route.
	Type, JSON string
	// Whole says that it is erased whole.
	Whole bool
	// Fields has the paths that the app reads, if the event is somebody's. Those values are not the erased key's, even if
	// no stored event has them yet.
	Fields [][]string
}

// MessageNeedles returns the spellings of the key that only messages have.
func (s *Scrubber) MessageNeedles() [][]byte {
	return [][]byte{[]byte(s.encodedKey()), []byte(url.QueryEscape(s.scope.Key))}
}

// encodedKey is as a Kafka source writes binary keys.
func (s *Scrubber) encodedKey() string { return base64.StdEncoding.EncodeToString([]byte(s.scope.Key)) }

// topicOf returns nil unless a grain belongs to a known topic.
func (s *Scrubber) topicOf(kind, key string) *Topic {
	if kind != queue.TopicKind {
		return nil
	}
	return s.Topics[key[:strings.IndexByte(key, '/')+1]]
}

// messaging edits the events and states of topics, subscriptions and views.
func (e *edit) messaging(m proto.Message) {
	switch v := m.(type) {
	case *brokerv1.Append:
		e.append(v)
	case *brokerv1.Envelope:
		e.envelope(v)
	case *brokerv1.Subscription:
		e.reasons(&v.LastError, &v.FilterError, &v.Mismatch)
	case *brokerv1.Span:
		e.reasons(&v.Dead)
	case *brokerv1.Scan:
		e.reasons(&v.FilterError)
	case *brokerv1.Nack:
		e.reasons(&v.Reason)
	case *brokerv1.Forward:
		e.reasons(&v.Mismatch)
	case *viewv1.State:
		e.reasons(&v.Error)
	case *viewv1.Fail:
		e.reasons(&v.Error)
	case *sqlv1.Progress:
		e.reasons(&v.LastBad)
	case *structpb.Struct: // the features of a decision that became a dead letter
		for _, value := range v.Fields {
			e.message(value.ProtoReflect())
		}
	case *structpb.Value:
		if e.texts[v.GetStringValue()] {
			v.Kind, e.Changed = &structpb.Value_NullValue{}, true
		}
	}
}

// reasons edits error messages, which may quote a payload.
func (e *edit) reasons(all ...*string) {
	linked := e.linked
	e.linked = linked || e.isDistinct(e.scope.Key)
	for _, reason := range all {
		*reason = e.prose(*reason)
	}
	e.linked = linked
}

// envelope edits the journaled copy of a send. That to a user's kind has been delivered, so all of it can go.
func (e *edit) envelope(v *brokerv1.Envelope) {
	kind, key, _ := strings.Cut(v.Grain, "/")
	if kind == queue.TopicKind {
		e.topic = e.topicOf(kind, key)
		v.Payload = e.encoded(v.Type, v.Payload)
	} else if e.isEventOfKey(key, v.Payload) {
		v.Grain, v.Payload, e.Changed = kind+"/"+Erased, nil, true
	}
}

// isForwarded is like [edit.envelope] for the send itself, which the caller then drops.
func (e *edit) isForwarded(r *entry.Record, f *entry.Effect) bool {
	erased := r.Kind == queue.SubscriptionKind && f.Type == entry.Send && !queue.IsKind(f.Kind) &&
		e.isEventOfKey(string(f.Key), f.Payload)
	e.Changed = e.Changed || erased
	return erased
}

func (e *edit) isEventOfKey(grainKey string, payload []byte) bool {
	return grainKey != Erased && (e.inMessageKey(grainKey, true) || e.hasBinary(payload) ||
		inBinary(payload, e.scope.Key) || bytes.Contains(payload, []byte(`"`+e.scope.Key+`"`)))
}

func (e *edit) append(v *brokerv1.Append) {
	items, err := published.Unpack(e.encode(v))
	e.fail(err)
	before, gone, changed, matched := e.Changed, e.gone, false, e.Matched
	for i, m := range items {
		if m == nil {
			continue
		}
		e.Changed, e.gone, e.Matched = false, false, false
		e.topicMessage(m)
		if e.gone {
			items[i], e.Changed, e.Matched = nil, true, true
		}
		m.Redacted = m.Redacted || e.Changed
		changed, matched = changed || e.Changed, matched || e.Matched
	}
	e.Changed, e.gone, e.Matched = before || changed, gone, matched
	if changed {
		v.Messages, err = published.Pack(items)
		v.Tombstone = v.Tombstone || items[len(items)-1] == nil // so that a latest-per-key topic drops the record
		e.fail(err)
	}
}

// topicMessage edits a message, or sets gone.
func (e *edit) topicMessage(m *messagingv1.Message) {
	p := &payload{edit: e, Topic: e.topic}
	if p.Topic == nil { // it was deleted, or this is a leader, which has only the unsent rows of a view
		p.Topic = &Topic{Computed: true}
	}
	if p.Events != nil {
		p.setEvents(p.Events(m))
	}
	switch kind, key, _ := strings.Cut(m.Grain, "/"); {
	case p.isAllErased(), e.isDeleted(kind, key):
		e.gone = true
	case m.Type != "":
		p.typed(m, key)
	default:
		m.Data = p.untyped(m.Data)
	}
	if e.inMessageKey(m.Key, e.Matched) && m.Grain == "" || p.Computed && p.isKeyColumn(m.Key) {
		m.Key, e.Changed = published.ErasedKey(m.Key), true
	}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		if edited := p.header(name, m.Headers[name]); edited != m.Headers[name] {
			m.Headers[name], e.Changed = edited, true
		}
	}
}

// typed edits the dead letter of a stream.
func (p *payload) typed(m *messagingv1.Message, publisher string) {
	ofApps := []proto.Message{&appv1.Decided{}, &appv1.Labelled{}, &appv1.ActorMessage{}}
	isType := func(t proto.Message) bool { return string(proto.MessageName(t)) == m.Type }
	if !slices.ContainsFunc(ofApps, isType) {
		p.opaque(m.Data)
		return
	}
	if app.RegistryRef(publisher).Key != p.scope.App {
		return
	}
	decided := &appv1.Decided{}
	if isType(decided) && decided.UnmarshalVT(m.Data) == nil {
		p.gone = p.edit.events[EventKey(publisher, decided.Json)]
	}
	m.Data = p.encoded(m.Type, m.Data)
}

// untyped returns a payload without the scope.
func (p *payload) untyped(data []byte) []byte {
	text := charset.TrimMark(string(data))
	edited := text
	switch {
	case isJSON(text):
		edited = p.json(text)
	case p.Matched: // it could only become a dead letter
		p.gone = true
	case utf8.Valid(data) && !strings.ContainsFunc(text, isControl):
		edited = p.words(text)
	default:
		p.opaque(data)
	}
	if edited == text {
		return data
	}
	p.Changed = true
	return []byte(edited)
}

func isControl(c rune) bool { return c < ' ' && !strings.ContainsRune("\t\r\n", c) }

// opaque handles a payload in an unknown encoding, which may also have other people's data.
func (p *payload) opaque(data []byte) {
	switch {
	case !p.Matched && !p.hasBinary(data):
	case p.Name == "":
		p.gone = true
	default:
		p.Opaque = append(p.Opaque, p.Name)
	}
}

// header returns the new value of one.
func (p *payload) header(name, value string) string {
	namesKey := func(field string) bool { return strings.Contains(strings.ToLower(name), strings.ToLower(field)) }
	switch {
	case name == "dead-letter-reason" || name == "kafka-error":
		p.reasons(&value)
		return value
	case name == published.EventTimeHeader || name == "kafka-origin" || strings.HasPrefix(name, "dead-letter-"):
		return value
	case p.Matched && value == p.scope.Key && (p.texts[value] || slices.ContainsFunc(p.scope.Names, namesKey)):
		return Erased
	case p.isDistinct(value) || value == p.encodedKey() && (p.Matched || p.isDistinct(p.scope.Key)):
		return Erased
	}
	return p.parts(value)
}

// inMessageKey reports whether a key such as user:42 has the scope. linked says that its message has the erased key.
func (e *edit) inMessageKey(key string, linked bool) bool {
	if key == "" || key == published.ErasedKey(key) {
		return false
	}
	isKey := key == e.encodedKey() || replaceBetween(key, e.scope.Key, separators+"-_.") != key
	return linked && isKey || e.isDistinct(key) || e.parts(key) != key ||
		key == e.encodedKey() && e.isDistinct(e.scope.Key)
}
