package fields

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Misread returns an error if a field of a decoded message is empty because the data had it with another wire type.
// It needs no record, but cannot tell types of one encoding apart, such as int64 and sint64.
func Misread(m protoreflect.Message) (err error) {
	d := m.Descriptor()
	if BuiltIn(string(d.FullName())) {
		return nil
	}
	for unknown := m.GetUnknown(); len(unknown) > 0; {
		number, _, size := protowire.ConsumeField(unknown)
		if size < 0 {
			break
		}
		if f := d.Fields().ByNumber(number); f != nil && !m.Has(f) {
			return fmt.Errorf("field %d (%s) of %s has type %s, but was encoded as another type", number, f.Name(),
				d.FullName(), f.Kind())
		}
		unknown = unknown[size:]
	}
	for i := 0; i < d.Fields().Len() && err == nil; i++ {
		if f := d.Fields().Get(i); f.Message() != nil && m.Has(f) {
			err = misreadBelow(f, m.Get(f))
		}
	}
	return err
}

func misreadBelow(f protoreflect.FieldDescriptor, v protoreflect.Value) (err error) {
	switch {
	case f.IsList():
		for i := 0; i < v.List().Len() && err == nil; i++ {
			err = Misread(v.List().Get(i).Message())
		}
	case !f.IsMap():
		err = Misread(v.Message())
	case f.MapValue().Message() != nil:
		v.Map().Range(func(_ protoreflect.MapKey, value protoreflect.Value) bool {
			err = Misread(value.Message())
			return err == nil
		})
	}
	return err
}
