package entry

import (
	"slices"
	"testing"
)

func TestNextOfKeepsOrdinals(t *testing.T) {
	var b Builder
	b.Reset(0)
	for _, kind := range []string{"b", "a", "a", "", "b", "a", "b"} {
		b.Append(&Record{Type: Input, Kind: kind, Key: []byte("k")})
	}
	data := b.Close(Header{})
	for kind, want := range map[string][]uint32{"a": {1, 2, 5}, "b": {0, 4, 6}, "c": nil} {
		var got []uint32
		var rec Record
		r, err := Open(data)
		for more := err == nil; more; {
			if more, err = r.NextOf(kind, &rec); more {
				got = append(got, rec.Ordinal)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("kind %s: ordinals %v, %v; want %v", kind, got, err, want)
		}
	}
}
