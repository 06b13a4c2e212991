package pbjson

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// ownMessage is a user's recursive message with decisions in a list and a map, and its own field "approved".
func ownMessage(t *testing.T) proto.Message {
	const text = `name: "own.proto" syntax: "proto3" dependency: "granary/account/v1/account.proto"
message_type {
  name: "Own"
  field {name: "next" number: 1 type_name: ".Own"}
  field {name: "all" number: 2 label: LABEL_REPEATED type_name: ".granary.account.v1.Decision"}
  field {name: "by" number: 3 label: LABEL_REPEATED type_name: ".Own.ByEntry"}
  field {name: "approved" number: 4 type: TYPE_BOOL}
  nested_type {
    name: "ByEntry" options {map_entry: true}
    field {name: "key" number: 1 type: TYPE_STRING}
    field {name: "value" number: 2 type_name: ".granary.account.v1.Decision"}
  }
}`
	var source descriptorpb.FileDescriptorProto
	if err := prototext.Unmarshal([]byte(text), &source); err != nil {
		t.Fatal(err)
	}
	file, err := protodesc.NewFile(&source, protoregistry.GlobalFiles)
	if err != nil {
		t.Fatal(err)
	}
	return dynamicpb.NewMessage(file.Messages().Get(0))
}

func TestApprovedIsAlwaysWritten(t *testing.T) {
	const reply = `{"reply":{"@type":"type.googleapis.com/granary.account.v1.`
	for want, m := range map[string]proto.Message{
		`{"approved":false}`:                        &accountv1.Decision{},
		`{"approved":true,"score":1}`:               &accountv1.Decision{},
		`{"approved":false,"contributions":[{}]}`:   &accountv1.Decision{},
		`{"score":9,"decision":{"approved":false}}`: &accountv1.Alert{},
		`{"score":9}`:                               &accountv1.Alert{},
		`{"decision":{"approved":false,"score":9}}`: &accountv1.Decided{},
		`{"decision":{"approved":false}}`:           &fraudv1.Explanation{},

		reply + `Decision","approved":false}}`:           &granaryv1.AskResponse{},
		reply + `Alert","decision":{"approved":false}}}`: &granaryv1.AskResponse{},

		`{"next":{"all":[{"approved":true},{"approved":false}],"by":{"a":{"approved":false}}}}`: ownMessage(t),
	} {
		if err := protojson.Unmarshal([]byte(want), m); err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		if text, err := Marshal(m); err != nil || json.Compact(&got, text) != nil || got.String() != want {
			t.Errorf("got %s, %v; want %s", text, err, want)
		}
	}
}

func TestDefaultValuesAreWrittenOnce(t *testing.T) {
	text, err := MarshalWith(protojson.MarshalOptions{EmitDefaultValues: true}, &accountv1.Decision{})
	if err != nil || strings.Count(string(text), "approved") != 1 {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestOtherMessagesAreUnchanged(t *testing.T) {
	protoregistry.GlobalTypes.RangeMessages(func(typ protoreflect.MessageType) bool {
		m := typ.New().Interface()
		want, _ := protojson.Marshal(m)
		_, isDecision := m.(*accountv1.Decision)
		if got, _ := Marshal(m); bytes.Equal(got, want) == isDecision {
			t.Errorf("%T: got %s, and protojson gives %s", m, got, want)
		}
		return true
	})
}
