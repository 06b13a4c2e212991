package undo

import (
	"maps"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/runtime/protoimpl"
)

// goType describes a Go type that occurs in generated messages. Walking a state with it is several times faster than
// with the reflection of Go or protobuf.
type goType struct {
	typ    reflect.Type
	kind   reflect.Kind
	size   int
	scalar bool
	// generated is set for the struct of a generated message. A hand-written message may have any form.
	generated bool
	// opaque messages keep data in private fields, as those with extensions do. They are handled in wire form.
	opaque  bool
	fields  []field // of a struct
	elem    *goType // of a pointer, slice or map
	fastMap fastMap // may be nil
}

type field struct {
	*goType
	offset uintptr
}

type goTypes map[reflect.Type]*goType

// described is replaced, not modified, so that shards read it without a lock.
var (
	described  atomic.Pointer[goTypes]
	describing sync.Mutex
)

func init() { described.Store(&goTypes{}) }

func typeOf(typ reflect.Type) *goType {
	if t := (*described.Load())[typ]; t != nil {
		return t
	}
	describing.Lock()
	defer describing.Unlock()
	all := maps.Clone(*described.Load())
	t := all.describe(typ)
	described.Store(&all)
	return t
}

func (all goTypes) describe(typ reflect.Type) *goType {
	if t := all[typ]; t != nil {
		return t
	}
	t := &goType{typ: typ, kind: typ.Kind(), size: int(typ.Size())}
	all[typ] = t // first, because messages can be recursive
	switch t.kind {
	case reflect.String, reflect.Interface:
	case reflect.Pointer, reflect.Slice:
		t.elem = all.describe(typ.Elem())
	case reflect.Map:
		t.elem, t.fastMap = all.describe(typ.Elem()), fastMapOf(typ)
	case reflect.Struct:
		all.describeFields(t)
	default:
		t.scalar = true
	}
	return t
}

func (all goTypes) describeFields(t *goType) {
	var data []reflect.StructField
	for f := range t.typ.Fields() {
		t.generated = t.generated || f.Type == reflect.TypeFor[protoimpl.MessageState]()
		switch {
		case f.IsExported() || f.Name == "unknownFields":
			data = append(data, f)
		case f.Name != "state" && f.Name != "sizeCache":
			t.opaque = true
			return
		}
	}
	for _, f := range data {
		t.fields = append(t.fields, field{all.describe(f.Type), f.Offset})
	}
}

func (t *goType) at(p unsafe.Pointer) reflect.Value { return reflect.NewAt(t.typ, p).Elem() }

func (t *goType) message(p unsafe.Pointer) proto.Message {
	return reflect.NewAt(t.typ, p).Interface().(proto.Message)
}

// isNil takes the address of a pointer, slice, map or interface, whose first word is nil only if the value is.
func isNil(p unsafe.Pointer) bool { return *(*unsafe.Pointer)(p) == nil }

func memory(p unsafe.Pointer, size int) []byte { return unsafe.Slice((*byte)(p), size) }
