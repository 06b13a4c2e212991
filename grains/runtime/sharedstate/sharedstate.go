// Package sharedstate decodes grain states for caches, whose users share them and only read them.
package sharedstate

import (
	"reflect"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains"
)

// CacheIdle is how long a cache keeps an unused state, at least. It keeps deleted grains from lingering in memory.
const CacheIdle = 5 * time.Minute

// Decode decodes a state that its shard has validated, and estimates its memory. The state may refer to data, which
// must not change afterwards.
func Decode(kind *grains.Definition, data []byte) (state proto.Message, size int64, err error) {
	state = kind.NewState()
	if fast, ok := state.(interface{ UnmarshalVTUnsafe([]byte) error }); ok && mayAlias(kind.StateDescriptor()) {
		err = fast.UnmarshalVTUnsafe(data)
	} else if fast, ok := state.(interface{ UnmarshalVT([]byte) error }); ok {
		err = fast.UnmarshalVT(data)
	} else {
		state, err = kind.DecodeState(data)
	}
	if err != nil {
		return nil, 0, err
	}
	return state, int64(len(data) + referencedBytes(reflect.ValueOf(state))), nil
}

// aliasing remembers the results of mayAlias, by descriptor.
var aliasing sync.Map

// mayAlias reports whether a message may point into its encoding, which saves most of the cost of decoding. Strings
// may. Bytes must not: an append to them would overwrite the fields that follow.
func mayAlias(d protoreflect.MessageDescriptor) bool {
	may, ok := aliasing.Load(d)
	if !ok {
		may = !hasBytes(d, map[protoreflect.FullName]bool{})
		aliasing.Store(d, may)
	}
	return may == true
}

// hasBytes reports whether a message type has a bytes field at any depth.
func hasBytes(d protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) bool {
	if d == nil || seen[d.FullName()] {
		return false
	}
	seen[d.FullName()] = true
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); f.Kind() == protoreflect.BytesKind || hasBytes(f.Message(), seen) {
			return true
		}
	}
	return false
}

// referencedBytes estimates the memory that a generated message refers to, without the contents of its strings. The
// encoded size is no guide: a nested message of two bytes can decode to hundreds.
func referencedBytes(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Interface:
		return referencedBytes(v.Elem())
	case reflect.Pointer:
		if !v.IsNil() {
			return int(v.Type().Elem().Size()) + referencedBytes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() { // the others lead to the message's type
				n += referencedBytes(field)
			}
		}
	case reflect.Slice:
		element := v.Type().Elem()
		n = v.Cap() * int(element.Size())
		for i := 0; element.Kind() == reflect.Pointer && i < v.Len(); i++ {
			n += referencedBytes(v.Index(i))
		}
	case reflect.Map:
		const minSlots, slotsPerEntry = 8, 2
		if !v.IsNil() {
			n = max(minSlots, slotsPerEntry*v.Len()) * int(v.Type().Key().Size()+v.Type().Elem().Size())
		}
		for entry := v.MapRange(); entry.Next(); {
			n += referencedBytes(entry.Value())
		}
	}
	return n
}
