package actors

import (
	"reflect"

	"google.golang.org/protobuf/proto"
)

// sampledElements of a list stand for all of them.
const sampledElements = 8

// footprint estimates the memory of a state. Its encoded size says little: bytes stay as they are when decoded, but
// small messages grow tenfold.
func footprint(state proto.Message, encoded int64) int64 {
	if encoded > tinyState { // smaller ones are measured after every turn, and matter little beside the overhead
		if n := referenced(reflect.ValueOf(state)); n >= encoded { // otherwise the message hides its fields
			return n
		}
	}
	return 3 * encoded
}

// referenced estimates the heap that a value of a generated message points to.
func referenced(v reflect.Value) (n int64) {
	switch v.Kind() {
	case reflect.String:
		return int64(v.Len()+7) &^ 7
	case reflect.Interface:
		return referenced(v.Elem())
	case reflect.Pointer:
		if !v.IsNil() {
			return int64(v.Type().Elem().Size()) + referenced(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() { // unexported fields lead to the shared descriptors
				n += referenced(field)
			}
		}
	case reflect.Slice:
		samples := min(v.Len(), sampledElements)
		for i := range samples {
			n += referenced(v.Index(i * v.Len() / samples))
		}
		return int64(v.Cap())*int64(v.Type().Elem().Size()) + n*int64(v.Len())/int64(max(samples, 1))
	case reflect.Map:
		// All entries count, because a sample would follow the random order of the map.
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		for it := v.MapRange(); it.Next(); {
			key.SetIterKey(it)
			value.SetIterValue(it)
			n += int64(key.Type().Size()+value.Type().Size()+1)*3/2 + referenced(key) + referenced(value)
		}
	}
	return n
}
