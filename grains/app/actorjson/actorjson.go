// Package actorjson shows the values of scripted actors as plain JSON, although their messages store them as text.
package actorjson

import (
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/grains/app/document"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Value converts a document. An integer that a double cannot hold becomes a string.
func Value(n *pb.Node) *structpb.Value {
	switch n.Json {
	case document.Object:
		members := map[string]*structpb.Value{}
		for _, member := range n.Children {
			members[member.Name] = Value(member)
		}
		return structpb.NewStructValue(&structpb.Struct{Fields: members})
	case document.Array:
		list := &structpb.ListValue{}
		for _, element := range n.Children {
			list.Values = append(list.Values, Value(element))
		}
		return structpb.NewListValue(list)
	}
	var scalar any
	_ = json.Unmarshal([]byte(n.Json), &scalar) // a document is valid
	if number, ok := scalar.(float64); ok && max(number, -number) >= 1<<53 && !document.IsFloat(n.Json) {
		scalar = n.Json
	}
	value, _ := structpb.NewValue(scalar)
	return value
}

// Readable returns what to encode as JSON in place of a message. Those of actors get their texts of JSON as values,
// and all others are returned as they are.
func Readable(m proto.Message) proto.Message {
	_, published := m.(*appv1.ActorMessage)
	if !published && m.ProtoReflect().Descriptor().ParentFile() != pb.File_granary_actor_v1_actor_proto {
		return m
	}
	object := &structpb.Struct{}
	text, err := protojson.Marshal(m)
	if err != nil || protojson.Unmarshal(text, object) != nil {
		return m
	}
	expand(m.ProtoReflect(), object.Fields)
	return object
}

// valueNames has the fields that hold JSON, with the names of their values.
var valueNames = map[protoreflect.Name]string{
	"args": "args", "keep": "keep", "published": "published", "json": "value", "text": "result",
}

// expand edits the members of a message's JSON.
func expand(m protoreflect.Message, members map[string]*structpb.Value) {
	delete(members, "chain") // it only serves the limit on calls
	if members["status"] != nil && members["text"] != nil {
		members["reason"] = members["text"]
		delete(members, "text")
	}
	for field, value := range m.Range {
		member, name := members[field.JSONName()], valueNames[field.Name()]
		switch {
		case member == nil:
		case name != "":
			delete(members, field.JSONName())
			members[name] = parse(member)
		case field.IsList() && field.Message() != nil:
			for i, element := range member.GetListValue().Values {
				expand(value.List().Get(i).Message(), element.GetStructValue().Fields)
			}
		}
	}
}

// parse takes a text of JSON, or a list of them. It leaves invalid JSON as text.
func parse(v *structpb.Value) *structpb.Value {
	if list := v.GetListValue(); list != nil {
		for i, element := range list.Values {
			list.Values[i] = parse(element)
		}
		return v
	}
	n, err := document.Parse(v.GetStringValue())
	if err != nil {
		return v
	}
	return Value(n)
}
