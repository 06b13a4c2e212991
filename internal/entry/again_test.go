package entry

import "testing"

// TestReaderAgain: a reader that is used again has the names of its entry, not of the one before.
func TestReaderAgain(t *testing.T) {
	var r Reader
	for _, kinds := range [][]string{{"a", "b"}, {"a", "c"}, {"b"}, {"b", "a", "c"}} {
		var b Builder
		b.Reset(1)
		for i, kind := range kinds {
			b.Append(&Record{Type: Input, Kind: kind, Key: []byte("k"), Seq: uint64(i + 1), Time: 1})
		}
		if err := r.Reset(b.Close(Header{Term: 1, Index: 1})); err != nil {
			t.Fatal(err)
		}
		for _, kind := range kinds {
			var rec Record
			if more, err := r.Next(&rec); err != nil || !more || rec.Kind != kind {
				t.Errorf("%v: kind %q, want %q (%v)", kinds, rec.Kind, kind, err)
			}
		}
	}
}
