package decode_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

type generated interface {
	proto.Message
	UnmarshalVT([]byte) error
	UnmarshalVTUnsafe([]byte) error
}

// FuzzDecoders compares the rewritten decoders with the library's. They differ only in what they refuse: the library
// refuses invalid UTF-8, and takes a field of the wrong wire type for an unknown one.
func FuzzDecoders(f *testing.F) {
	message, err := proto.Marshal(&messagingv1.Message{Key: "k", Data: []byte{0}, Headers: map[string]string{"a": "b"}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(message)
	f.Add([]byte("\xf8\x07\x01")) // an unknown field
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, empty := range []generated{&messagingv1.Message{}, &entityv1.Event{}} {
			want, copied, aliased := proto.CloneOf(empty), proto.CloneOf(empty), proto.CloneOf(empty)
			err := copied.UnmarshalVT(data)
			if other := aliased.UnmarshalVTUnsafe(data); (err == nil) != (other == nil) {
				t.Fatalf("%T: UnmarshalVT returns %v, and UnmarshalVTUnsafe %v", empty, err, other)
			}
			if err != nil || proto.Unmarshal(data, want) != nil {
				continue
			}
			// A second pass normalizes the tags of unknown fields, as the library has done.
			again, err := proto.Marshal(copied)
			if err != nil || !proto.Equal(copied, aliased) || proto.Unmarshal(again, copied) != nil {
				t.Fatalf("%T: decoded %v and %v: %v", empty, copied, aliased, err)
			}
			if len(want.ProtoReflect().GetUnknown()) == 0 && !proto.Equal(copied, want) {
				t.Fatalf("%T: got %v, want %v", empty, copied, want)
			}
		}
	})
}

func TestMalformedInputIsRefused(t *testing.T) {
	for name, data := range map[string]string{
		"truncated tag":           "\x80",
		"field 0":                 "\x00\x00",
		"end of a group":          "\x0c",
		"wrong wire type":         "\x08\x01",
		"length beyond the end":   "\x0a\x02a",
		"negative length":         "\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
		"length that overflows":   "\x0a\xff\xff\xff\xff\xff\xff\xff\xff\x7f",
		"varint of 11 bytes":      "\x0a\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x00",
		"truncated unknown field": "\xfa\x07\x05a",
	} {
		if err := new(messagingv1.Message).UnmarshalVT([]byte(data)); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
