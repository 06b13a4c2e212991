// Package scrub removes an erased key and its values from the records and states of other grains (docs/adr/0062). It
// is pure: a [pb.Scope] and a record go in, and a replacement comes out.
//
// Invariant: only the fields in [treatments] change, so an erased text that equals the name of a rule or a type of
// event harms nothing. Scrubbing a record again changes nothing.
package scrub

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/entry"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Erased replaces a text where there must be one.
const Erased = "[erased]"

// Scrubber applies one scope.
type Scrubber struct {
	// Count, if set, returns what the event in an owner's record has counted, before it loses its first key.
	Count func(*entry.Record) (*pb.Redacted, error)
	// Topics describes those that have the app's data, by the prefix of their grains' keys.
	Topics map[string]*Topic

	scope   *pb.Scope
	catalog *grains.Catalog
	// These are the sets of the scope. A text is also there as a sample cuts it.
	texts, grains, events, actors map[string]bool
	rules                         map[string][]*pb.KeyRule
}

// New returns the scrubber of a scope, which must not change afterwards.
func New(scope *pb.Scope, catalog *grains.Catalog) *Scrubber {
	s := &Scrubber{scope: scope, catalog: catalog, texts: setOf(scope.Texts), grains: setOf(scope.Grains),
		events: setOf(scope.Events), actors: setOf(scope.Actors), rules: map[string][]*pb.KeyRule{}}
	for _, text := range scope.Texts {
		s.texts[aggregate.Truncate(text)] = true
	}
	for _, set := range []map[string]bool{s.grains, s.actors} {
		for _, name := range slices.Collect(maps.Keys(set)) {
			if key, isActor := strings.CutPrefix(name, app.ActorGrain("")); isActor && scope.Erased != nil {
				set[OutboxesOf(key)] = true
			}
		}
	}
	for _, r := range scope.Rules {
		for _, event := range []string{r.Event, spec.ShownEvent(r.Event)} { // the mark of an item repeats its list
			s.rules[event] = append(s.rules[event], r)
		}
	}
	return s
}

// OutboxesOf returns the name that stands for all outboxes of the actor with a grain key.
func OutboxesOf(actor string) string {
	return GrainName(app.OutboxKind, actorkind.OutboxKey(actor, &actorv1.Request{}))
}

// GrainName returns KIND/KEY, or the [OutboxesOf] an outbox's actor.
func GrainName(kind, key string) string {
	if kind == app.OutboxKind {
		key, _, _ = strings.Cut(key[strings.LastIndexByte(key, '/')+1:], "-")
	}
	return kind + "/" + key
}

func setOf(all []string) map[string]bool {
	set := make(map[string]bool, len(all))
	for _, element := range all {
		set[element] = true
	}
	return set
}

// Findings is what a record or state has of a scope.
type Findings struct {
	// Changed says that it had anything to remove.
	Changed bool
	// Whole says that it is an event that is erased whole.
	Whole bool
	// Matched says that it has an event with the key, or one that has lost it. Stripped says that one has lost it now.
	Matched, Stripped bool
	// Mentioned says that an event keeps a text that equals the key.
	Mentioned bool
	// Keyed says that a script's data had the key or the name of a deleted actor. Named says that a member with one of
	// the scope's names had the key.
	Keyed, Named bool
	// InEvents has the scope's texts that its events had, even as numbers, and InSamples those that its series had.
	InEvents, InSamples []string
	// Opaque names the topics of the messages that have the scope, and cannot be edited.
	Opaque []string
}

// edit is the work on one record or state.
type edit struct {
	*Scrubber
	Findings
	// late is set within an event that has arrived after the deletion. Only its copies of features change.
	late bool
	// linked is set within data that is known to be about the key, so that every equal text is the key.
	linked bool
	// gone is set by a message that must not be delivered at all.
	gone bool
	// topic is where the messages in a payload are, or are sent. It may be nil.
	topic *Topic
	err   error
}

// Record edits one record, or the chunks of one snapshot. It does not modify the bytes that they refer to.
func (s *Scrubber) Record(whole []entry.Placed) (Findings, error) { return s.record(whole, false) }

func (s *Scrubber) record(whole []entry.Placed, linked bool) (_ Findings, err error) {
	r := &whole[0].Record
	e := s.newEdit(r.Kind, string(r.Key))
	e.linked = e.linked || linked
	if r.Type == entry.Snapshot {
		e.snapshot(whole)
	} else {
		e.turn(r)
	}
	if e.Changed { // the original may expire before it is replaced
		decided.StorePayloads(r)
	}
	if e.err != nil {
		err = fmt.Errorf("cannot decode seq %d of a grain of %s: %w", r.Seq, r.Kind, e.err)
	}
	return e.Findings, err
}

// Probe returns what a record would have if it were linked to the key. It may modify the records.
func (s *Scrubber) Probe(whole []entry.Placed) (Findings, error) { return s.record(whole, true) }

// State returns an encoded state without the scope.
func (s *Scrubber) State(grain grains.Ref, state []byte) ([]byte, Findings, error) {
	e := s.newEdit(grain.Kind, grain.Key)
	state = e.state(grain.Kind, state)
	return state, e.Findings, e.err
}

func (s *Scrubber) newEdit(kind, key string) *edit {
	return &edit{Scrubber: s, linked: s.actors[GrainName(kind, key)], topic: s.topicOf(kind, key)}
}

func (e *edit) state(kind string, data []byte) []byte {
	definition, ok := e.catalog.Kind(kind)
	if !ok {
		e.fail(fmt.Errorf("this binary has no kind %q", kind))
		return data
	}
	state, err := definition.DecodeState(bytes.Clone(data))
	if err != nil || !e.changes(state) {
		e.fail(err)
		return data
	}
	edited, err := definition.AppendState(nil, state)
	e.fail(err)
	return edited
}

// snapshot keeps the number of chunks, so that the later records of the entry keep their ordinals.
func (e *edit) snapshot(chunks []entry.Placed) {
	var state []byte
	for i := range chunks {
		state = append(state, chunks[i].Payload...)
	}
	if state = e.state(chunks[0].Kind, state); !e.Changed {
		return
	}
	digest := xxhash.Sum64(state)
	for i := range chunks {
		chunks[i].Payload = state[i*len(state)/len(chunks) : (i+1)*len(state)/len(chunks)]
		chunks[i].Snapshot.Digest = digest
	}
}

func (e *edit) turn(r *entry.Record) {
	if r.Kind == app.EntityKind {
		e.ownersTurn(r)
	}
	r.Payload = e.encoded(r.Event, r.Payload)
	r.Extensions = slices.Clone(r.Extensions)
	for i, x := range r.Extensions {
		if x.ID == entry.ExtensionValue {
			r.Extensions[i].Data = e.encoded(e.valueType(r), x.Data)
		}
	}
	r.Reply = e.reply(r.Reply)
	r.Effects = slices.Clone(r.Effects)
	for i := range r.Effects {
		f := &r.Effects[i]
		e.gone = e.isDeleted(f.Kind, string(f.Key)) || e.isForwarded(r, f)
		if f.Type == entry.Send {
			e.topic = e.topicOf(f.Kind, string(f.Key))
		}
		if f.Payload = e.encoded(f.Event, f.Payload); e.gone {
			*f = entry.DroppedEffect()
		}
	}
	if e.isDeleted(r.Sender.Kind, string(r.Sender.Key)) {
		r.Sender.Key = nil
	}
	// An id must stay, so that a retry gets a receipt. The shard knows the event by the hash of the original one.
	if len(r.ID) > 0 && e.prose(string(r.ID)) != string(r.ID) {
		r.ID = []byte(Erased)
	}
	r.Reason = []byte(e.prose(string(r.Reason)))
	r.Headers = slices.Clone(r.Headers)
	for i, h := range r.Headers {
		r.Headers[i].Value = []byte(e.prose(string(h.Value)))
	}
}

func (e *edit) valueType(r *entry.Record) string {
	kind, ok := e.catalog.Kind(r.Kind)
	if !ok {
		return ""
	}
	event, ok := kind.AtLeast(r.Logic).Event(r.Event)
	if !ok {
		return ""
	}
	return event.ValueType()
}

func (e *edit) reply(data []byte) []byte {
	packed := &anypb.Any{}
	e.fail(proto.Unmarshal(data, packed))
	edited := e.encoded(string(packed.MessageName()), packed.Value)
	if bytes.Equal(edited, packed.Value) {
		return data
	}
	packed.Value = edited
	return e.encode(packed)
}

// vtMessage accepts the texts that are not UTF-8, as the kinds do.
type vtMessage interface {
	MarshalVT() ([]byte, error)
	UnmarshalVT([]byte) error
}

// encoded edits a message of a named type. It returns the same bytes if nothing changes.
func (e *edit) encoded(name string, data []byte) []byte {
	messageType, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(name))
	if err != nil || len(data) == 0 { // the kinds of apps journal only known types
		return data
	}
	m := messageType.New().Interface()
	if fast, ok := m.(vtMessage); ok {
		err = fast.UnmarshalVT(data)
	} else {
		err = proto.Unmarshal(data, m)
	}
	if err != nil || !e.changes(m) {
		e.fail(err)
		return data
	}
	return e.encode(m)
}

func (e *edit) encode(m proto.Message) (data []byte) {
	var err error
	if fast, ok := m.(vtMessage); ok {
		data, err = fast.MarshalVT()
	} else {
		data, err = proto.Marshal(m)
	}
	e.fail(err)
	return append([]byte{}, data...)
}

// changes edits a message, and reports whether that has changed it.
func (e *edit) changes(m proto.Message) bool {
	before := e.Changed
	e.Changed = false
	e.message(m.ProtoReflect())
	changed := e.Changed
	e.Changed = before || changed
	return changed
}

func (e *edit) fail(err error) {
	if e.err == nil {
		e.err = err
	}
}
