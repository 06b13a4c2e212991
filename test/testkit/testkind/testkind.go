// Package testkind defines the kind "purse" from a description of its messages, so that one test can stand for
// binaries whose generated code differs.
package testkind

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/granary-dev/granary/grains"
)

// Purse is one build of the kind.
type Purse struct {
	// Messages are in the package "shop", such as "State { int64 cents 1 } Deposit { repeated Tag tags 1, reserved 2 }
	// enum Tag { RED 0 }". The first is the state, and the second the event. "one" puts a field into a oneof.
	Messages string
	// Alias is a former name of the event.
	Alias             string
	IgnoreUnknownJSON bool
}

// Define returns the kind. Its handler adds the event's int64 fields to the state's first field, an int64 or a double.
func (p Purse) Define(t testing.TB) *grains.Definition {
	t.Helper()
	file, err := protodesc.NewFile(parse(p.Messages), nil)
	if err != nil {
		t.Fatal(err)
	}
	defining.Lock()
	defer defining.Unlock()
	defining.state, defining.event = file.Messages().Get(0), file.Messages().Get(1)
	kind := grains.Kind[*message[state]]{Name: "purse", Version: 1, IgnoreUnknownJSON: p.IgnoreUnknownJSON,
		Handlers: grains.Handlers[*message[state]]{grains.On(deposit)}}
	if p.Alias != "" {
		kind.Aliases = map[string]proto.Message{p.Alias: (*message[event])(nil)}
	}
	return kind.MustDefine()
}

func deposit(_ *grains.Turn, s *message[state], e *message[event]) error {
	balance := s.Descriptor().Fields().Get(0)
	e.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Kind() != protoreflect.Int64Kind:
		case balance.Kind() == protoreflect.DoubleKind:
			s.Set(balance, protoreflect.ValueOfFloat64(s.Get(balance).Float()+float64(v.Int())))
		default:
			s.Set(balance, protoreflect.ValueOfInt64(s.Get(balance).Int()+v.Int()))
		}
		return true
	})
	return nil
}

// defining has the types of nil messages, from which a kind learns its descriptors.
var defining struct {
	sync.Mutex
	state, event protoreflect.MessageDescriptor
}

type (
	state struct{}
	event struct{}
)

// message is a dynamic message with a Go type for its role. Its field is unexported, so that the runtime does not take
// it for generated code.
type message[Role any] struct{ *dynamic }

type dynamic = dynamicpb.Message

func (m *message[Role]) ProtoReflect() protoreflect.Message {
	if m != nil {
		return m
	}
	if _, isState := any(new(Role)).(*state); isState {
		return &message[Role]{dynamicpb.NewMessage(defining.state)}
	}
	return &message[Role]{dynamicpb.NewMessage(defining.event)}
}

func (m *message[Role]) Interface() protoreflect.ProtoMessage { return m }
func (m *message[Role]) Type() protoreflect.MessageType       { return m }
func (m *message[Role]) Zero() protoreflect.Message           { return m.New() }
func (m *message[Role]) New() protoreflect.Message {
	return &message[Role]{dynamicpb.NewMessage(m.Descriptor())}
}

var declaration = regexp.MustCompile(`(enum )?(\w+) \{([^}]*)\}`)

func parse(text string) *descriptorpb.FileDescriptorProto {
	file := &descriptorpb.FileDescriptorProto{Name: new("shop.proto"), Package: new("shop"), Syntax: new("proto3")}
	for _, d := range declaration.FindAllStringSubmatch(text, -1) {
		m, enum := &descriptorpb.DescriptorProto{Name: &d[2]}, &descriptorpb.EnumDescriptorProto{Name: &d[2]}
		for member := range strings.SplitSeq(d[3], ",") {
			words := strings.Fields(member)
			if len(words) == 0 {
				continue
			}
			n, _ := strconv.Atoi(words[len(words)-1])
			number := int32(n)
			switch {
			case d[1] != "":
				enum.Value = append(enum.Value, &descriptorpb.EnumValueDescriptorProto{Name: &words[0], Number: &number})
			case words[0] == "reserved":
				m.ReservedRange = append(m.ReservedRange,
					&descriptorpb.DescriptorProto_ReservedRange{Start: &number, End: new(number + 1)})
			default:
				addField(m, words, number)
			}
		}
		if d[1] != "" {
			file.EnumType = append(file.EnumType, enum)
		} else {
			file.MessageType = append(file.MessageType, m)
		}
	}
	return file
}

func addField(m *descriptorpb.DescriptorProto, words []string, number int32) {
	f := &descriptorpb.FieldDescriptorProto{Name: &words[len(words)-2], Number: &number}
	typ := words[len(words)-3]
	if scalar, ok := descriptorpb.FieldDescriptorProto_Type_value["TYPE_"+strings.ToUpper(typ)]; ok {
		f.Type = descriptorpb.FieldDescriptorProto_Type(scalar).Enum()
	} else {
		f.TypeName = &typ
	}
	switch words[0] {
	case "repeated":
		f.Label = descriptorpb.FieldDescriptorProto_LABEL_REPEATED.Enum()
	case "one":
		f.OneofIndex, m.OneofDecl = new(int32(0)), []*descriptorpb.OneofDescriptorProto{{Name: new("choice")}}
	}
	m.Field = append(m.Field, f)
}
