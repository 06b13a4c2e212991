package sharedstate

import (
	"bytes"
	"reflect"
	"runtime"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/typepb"
)

func TestHasBytesSearchesNestedTypes(t *testing.T) {
	for m, want := range map[proto.Message]bool{&structpb.Value{}: false, &typepb.Type{}: true} {
		if d := m.ProtoReflect().Descriptor(); hasBytes(d, map[protoreflect.FullName]bool{}) != want {
			t.Errorf("%s: want %v", d.FullName(), want)
		}
	}
}

func TestReferencedBytesFollowsTheHeap(t *testing.T) {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	object, _ := structpb.NewValue(map[string]any{"a": nil})
	one, _ := proto.Marshal(&structpb.ListValue{Values: []*structpb.Value{object, {}}})
	data, list := bytes.Repeat(one, 50_000), &structpb.ListValue{}
	before := heap()
	if err := proto.Unmarshal(data, list); err != nil {
		t.Fatal(err)
	}
	used := heap() - before
	if got := referencedBytes(reflect.ValueOf(list)); got < used*2/3 || got > used*3/2 {
		t.Errorf("estimated %d bytes, but %d encoded bytes took %d", got, len(data), used)
	}
}
