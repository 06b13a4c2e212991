package pbjson

import (
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/runtime/protoiface"
)

// message is a read-only view in which the listed fields are populated at any depth.
type message struct{ protoreflect.Message }

func (m message) ProtoReflect() protoreflect.Message { return m }

// ProtoMethods disables the generated fast paths, which accept only their own message type.
func (message) ProtoMethods() *protoiface.Methods { return nil }

func (m message) Has(f protoreflect.FieldDescriptor) bool { return listed(f) || m.Message.Has(f) }

func (m message) Range(yield func(protoreflect.FieldDescriptor, protoreflect.Value) bool) {
	for f, v := range m.Message.Range {
		if !yield(f, view(f, v)) {
			return
		}
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); listed(f) && !m.Message.Has(f) && !yield(f, m.Get(f)) {
			return
		}
	}
}

func view(f protoreflect.FieldDescriptor, v protoreflect.Value) protoreflect.Value {
	switch {
	case f.Message() == nil || !affected(f.Message()):
		return v
	case f.IsList():
		return protoreflect.ValueOfList(list{v.List()})
	case f.IsMap():
		return protoreflect.ValueOfMap(entries{v.Map()})
	}
	return messageView(v)
}

func messageView(v protoreflect.Value) protoreflect.Value {
	return protoreflect.ValueOfMessage(message{v.Message()})
}

type list struct{ protoreflect.List }

func (l list) Get(i int) protoreflect.Value { return messageView(l.List.Get(i)) }

type entries struct{ protoreflect.Map }

func (e entries) Range(yield func(protoreflect.MapKey, protoreflect.Value) bool) {
	e.Map.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool { return yield(k, messageView(v)) })
}

// resolver applies the view to the content of an Any.
type resolver struct{ *protoregistry.Types }

func (r resolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	t, err := r.Types.FindMessageByURL(url)
	if err == nil && affected(t.Descriptor()) {
		t = messageType{t}
	}
	return t, err
}

type messageType struct{ protoreflect.MessageType }

func (t messageType) New() protoreflect.Message { return message{t.MessageType.New()} }
