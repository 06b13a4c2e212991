package remote

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// Limits of a batch. They are above what a gateway takes in, and there so that no bytes, of whatever node, can make this one
// take memory by the gigabyte.
const (
	maxEvents  = 4096
	maxHeaders = 256
	maxTypes   = 1024
)

// Numbers of fields in request.proto.
const (
	requestOrder   = 1
	requestShard   = 2
	requestPublish = 3

	publishLink    = 1
	publishAsk     = 2
	publishTypes   = 3
	publishEvents  = 4
	publishBulk    = 5
	publishReplies = 6

	linkProducer = 1
	linkEpoch    = 2
	linkPrevious = 3

	typeKind = 1
	typeName = 2

	eventType      = 1
	eventKey       = 2
	eventPayload   = 3
	eventID        = 4
	eventSource    = 5
	eventTime      = 6
	eventHeaders   = 7
	eventTrace     = 8
	eventSequence  = 9
	eventTransient = 10

	attributeName  = 1
	attributeValue = 2
)

// typeTable numbers the types of the events of a batch: there are few, and each is named once.
type typeTable []*actors.Event

func (t *typeTable) number(e *actors.Event) uint64 {
	for i, known := range *t {
		if known.Type == e.Type && known.Kind == e.Kind {
			return uint64(i)
		}
	}
	*t = append(*t, e)
	return uint64(len(*t) - 1)
}

func linkSize(l *actors.Link) int {
	return sized(linkProducer, l.Producer) + counted(linkEpoch, l.Epoch) + counted(linkPrevious, l.Previous)
}

func typeSize(e *actors.Event) int {
	return sized(typeKind, e.Kind.Name) + sized(typeName, e.Type.Name)
}

func attributeSize(a *entry.Attribute) int {
	return sized(attributeName, a.Name) + sized(attributeValue, a.Value)
}

func eventSize(e *actors.Event, number uint64) int {
	n := counted(eventType, number) + sized(eventKey, e.Key) + sized(eventPayload, e.Payload) + sized(eventID, e.ID) + sized(eventSource, e.Source) +
		sized(eventTrace, e.Trace) + counted(eventSequence, e.Sequence) + sized(eventTransient, e.Transient)
	if e.Time != 0 {
		n += 9
	}
	for i := range e.Headers {
		n += protowire.SizeTag(eventHeaders) + protowire.SizeBytes(attributeSize(&e.Headers[i]))
	}
	return n
}

// appendPublish writes field publish of a request.
func appendPublish(dst []byte, b *actors.Batch) []byte {
	var few [8]*actors.Event
	types := typeTable(few[:0])
	size := 0
	if b.Link != nil {
		size += 1 + protowire.SizeBytes(linkSize(b.Link))
	}
	if b.Ask {
		size += 2
	}
	if b.Bulk {
		size += 2
	}
	if b.Replies {
		size += 2
	}
	for i := range b.Events {
		e := &b.Events[i]
		size += 1 + protowire.SizeBytes(eventSize(e, types.number(e)))
	}
	for _, e := range types {
		size += 1 + protowire.SizeBytes(typeSize(e))
	}
	if free := cap(dst) - len(dst); free < size+16 {
		dst = append(make([]byte, 0, len(dst)+size+16), dst...)
	}
	dst = appendHead(dst, requestPublish, size)
	if l := b.Link; l != nil {
		dst = appendHead(dst, publishLink, linkSize(l))
		dst = appendText(dst, linkProducer, l.Producer)
		dst = appendNumber(dst, linkEpoch, l.Epoch)
		dst = appendNumber(dst, linkPrevious, l.Previous)
	}
	dst = appendBool(dst, publishAsk, b.Ask)
	for _, e := range types {
		dst = appendHead(dst, publishTypes, typeSize(e))
		dst = appendText(dst, typeKind, e.Kind.Name)
		dst = appendText(dst, typeName, e.Type.Name)
	}
	for i := range b.Events {
		e := &b.Events[i]
		dst = appendEvent(dst, e, types.number(e))
	}
	return appendBool(appendBool(dst, publishBulk, b.Bulk), publishReplies, b.Replies)
}

func appendEvent(dst []byte, e *actors.Event, number uint64) []byte {
	dst = appendHead(dst, publishEvents, eventSize(e, number))
	dst = appendNumber(dst, eventType, number)
	dst = appendText(dst, eventKey, e.Key)
	dst = appendBytes(dst, eventPayload, e.Payload)
	dst = appendText(dst, eventID, e.ID)
	dst = appendText(dst, eventSource, e.Source)
	if e.Time != 0 {
		dst = protowire.AppendFixed64(protowire.AppendTag(dst, eventTime, protowire.Fixed64Type), uint64(e.Time))
	}
	for i := range e.Headers {
		a := &e.Headers[i]
		dst = appendHead(dst, eventHeaders, attributeSize(a))
		dst = appendBytes(dst, attributeName, a.Name)
		dst = appendBytes(dst, attributeValue, a.Value)
	}
	dst = appendBytes(dst, eventTrace, e.Trace)
	dst = appendNumber(dst, eventSequence, e.Sequence)
	return appendBytes(dst, eventTransient, e.Transient)
}

// decodePublish reads a batch. What this binary lacks is a [Skew].
func decodePublish(catalog *grains.Catalog, data []byte) (*actors.Batch, error) {
	b := &actors.Batch{}
	events := 0
	var types []knownType
	for rest := data; len(rest) > 0; {
		var f field
		var err error
		if f, rest, err = nextField(rest); err != nil {
			return nil, err
		}
		switch f.id {
		case publishLink:
			err = decodeLink(b, &f)
		case publishAsk:
			b.Ask, err = f.value != 0, f.is(protowire.VarintType)
		case publishBulk:
			b.Bulk, err = f.value != 0, f.is(protowire.VarintType)
		case publishReplies:
			b.Replies, err = f.value != 0, f.is(protowire.VarintType)
		case publishTypes:
			var t knownType
			if t, err = decodeType(catalog, &f); len(types) >= maxTypes {
				err = malformed("more than %d types", maxTypes)
			}
			types = append(types, t)
		case publishEvents:
			if events++; events > maxEvents {
				err = malformed("more than %d events", maxEvents)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	switch {
	case events == 0:
		return nil, malformed("a batch without events")
	case b.Ask && (events != 1 || b.Link != nil):
		return nil, malformed("an ask with %d events", events)
	}
	b.Events = make([]actors.Event, 0, events)
	for rest := data; len(rest) > 0; {
		f, behind, err := nextField(rest)
		if err == nil && f.id == publishEvents {
			err = decodeEvent(b, types, &f)
		}
		if err != nil {
			return nil, err
		}
		rest = behind
	}
	return b, nil
}

func decodeLink(b *actors.Batch, f *field) error {
	if err := f.is(protowire.BytesType); err != nil {
		return err
	}
	b.Link = &actors.Link{}
	for rest := f.bytes; len(rest) > 0; {
		var f field
		var err error
		if f, rest, err = nextField(rest); err != nil {
			return err
		}
		switch f.id {
		case linkProducer:
			// the shard remembers it, and must not keep the whole batch for that
			b.Link.Producer, err = string(f.bytes), f.is(protowire.BytesType)
		case linkEpoch:
			b.Link.Epoch, err = f.value, f.is(protowire.VarintType)
		case linkPrevious:
			b.Link.Previous, err = f.value, f.is(protowire.VarintType)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// knownType is a type of event that this binary has.
type knownType struct {
	kind *grains.Definition
	typ  *grains.EventType
}

func decodeType(catalog *grains.Catalog, f *field) (t knownType, err error) {
	if err := f.is(protowire.BytesType); err != nil {
		return t, err
	}
	var kind, name string
	for rest := f.bytes; len(rest) > 0; {
		var f field
		if f, rest, err = nextField(rest); err != nil {
			return t, err
		}
		switch f.id {
		case typeKind:
			kind, err = text(f.bytes), f.is(protowire.BytesType)
		case typeName:
			name, err = text(f.bytes), f.is(protowire.BytesType)
		}
		if err != nil {
			return t, err
		}
	}
	var ok bool
	if t.kind, ok = catalog.Kind(kind); !ok {
		return t, noKind(kind)
	}
	// Only by its full name: a short one may mean another type here.
	t.typ, ok = t.kind.Event(name)
	if !ok {
		active, _ := catalog.Active(t.kind)
		t.typ, ok = active.Event(name)
	}
	if !ok || t.typ.Name != name && !slices.Contains(t.typ.Names(), name) {
		return t, &Skew{Why: "version " + decimal(t.kind.Version) + " of kind " + quoted(kind) +
			" has no handler for event " + quoted(name), Kind: strings.Clone(kind), Have: t.kind.Version}
	}
	return t, nil
}

func decodeEvent(b *actors.Batch, types []knownType, f *field) error {
	if err := f.is(protowire.BytesType); err != nil {
		return err
	}
	b.Events = append(b.Events, actors.Event{})
	e := &b.Events[len(b.Events)-1]
	number, headers := uint32(0), 0
	var err error
	for rest := f.bytes; len(rest) > 0; {
		var f field
		if f, rest, err = nextField(rest); err != nil {
			return err
		}
		want := protowire.BytesType
		switch f.id {
		case eventType:
			if number, err = f.number(); err != nil {
				return err
			}
			want = protowire.VarintType
		case eventKey:
			e.Key = string(f.bytes) // the grain stays in memory under this name, and must not keep the whole batch there
		case eventPayload:
			e.Payload = f.bytes
		case eventID:
			e.ID = text(f.bytes)
		case eventSource:
			e.Source = text(f.bytes)
		case eventTime:
			e.Time, want = int64(f.value), protowire.Fixed64Type
		case eventHeaders:
			headers++
		case eventTrace:
			e.Trace = f.bytes
		case eventTransient:
			e.Transient = f.bytes
		case eventSequence:
			e.Sequence, want = f.value, protowire.VarintType
		default:
			continue
		}
		if err := f.is(want); err != nil {
			return err
		}
	}
	if uint64(number) >= uint64(len(types)) {
		return malformed("event type index %d is out of range for %d types", number, len(types))
	}
	e.Kind, e.Type = types[number].kind, types[number].typ
	if headers > 0 {
		if err := decodeHeaders(e, f.bytes, headers); err != nil {
			return err
		}
	}
	e.Message, err = e.Type.Decode(e.WireMessage())
	if err != nil {
		return &Skew{Why: "event " + quoted(e.Type.Name) + " cannot be decoded by version " + decimal(e.Kind.Version) + " of kind " + quoted(e.Kind.Name) + ": " + err.Error(),
			Kind: e.Kind.Name, Have: e.Kind.Version}
	}
	return nil
}

// decodeHeaders reads the n headers of an event.
func decodeHeaders(e *actors.Event, data []byte, n int) error {
	if n > maxHeaders {
		return malformed("an event with %d headers", n)
	}
	e.Headers = make([]entry.Attribute, 0, n)
	for len(data) > 0 {
		f, rest, err := nextField(data)
		if err != nil {
			return err
		}
		data = rest
		if f.id != eventHeaders {
			continue
		}
		var a entry.Attribute
		for rest := f.bytes; len(rest) > 0; {
			var f field
			if f, rest, err = nextField(rest); err != nil {
				return err
			}
			switch f.id {
			case attributeName:
				a.Name, err = f.bytes, f.is(protowire.BytesType)
			case attributeValue:
				a.Value, err = f.bytes, f.is(protowire.BytesType)
			}
			if err != nil {
				return err
			}
		}
		e.Headers = append(e.Headers, a)
	}
	return nil
}
