package pbwire

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
)

func valuesIn(v *structpb.Value) (n int) {
	for _, member := range v.GetStructValue().GetFields() {
		n += 1 + valuesIn(member)
	}
	for _, element := range v.GetListValue().GetValues() {
		n += 1 + valuesIn(element)
	}
	return n
}

func FuzzCountValues(f *testing.F) {
	seed, _ := structpb.NewValue(map[string]any{"a": []any{1, "x", []any{nil}}, "b": true})
	data, _ := proto.Marshal(seed)
	d := seed.ProtoReflect().Descriptor()
	if n, err := CountValues(d, data, 8); n != 6 {
		f.Errorf("got %d values (%v), want 6", n, err)
	}
	if _, err := CountValues(d, data, 7); !errors.Is(err, ErrTooDeep) {
		f.Errorf("got %v, want %v", err, ErrTooDeep)
	}
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		n, err := CountValues(d, data, 64)
		decoded := &structpb.Value{}
		if err == nil && proto.Unmarshal(data, decoded) == nil && n < valuesIn(decoded) {
			t.Errorf("counted %d values in %v", n, decoded)
		}
	})
}
