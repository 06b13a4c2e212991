package actors

import (
	"slices"
	"testing"
)

func FuzzWitnesses(f *testing.F) {
	f.Add(encodeWitnesses([]witness{{"a", 1}, {"b", 300}}))
	f.Add([]byte{0x80})
	f.Add([]byte{1, 9, 'a'})
	f.Fuzz(func(t *testing.T, data []byte) {
		all := decodeWitnesses(data)
		if again := decodeWitnesses(encodeWitnesses(all)); !slices.Equal(all, again) {
			t.Fatalf("%v became %v", all, again)
		}
	})
}
