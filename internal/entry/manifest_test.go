package entry_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
)

func TestManifestChangeEncoding(t *testing.T) {
	const want = "\x09\x04\x01\x01a\x01\x01b\x01\x02\x03\x04\x05\x06\x02\x01x\x07\x01y\x00"
	c := entry.ManifestChange{Version: 9, ErasedThrough: 4, Remove: []string{"a"},
		Add:   []entry.Segment{{Name: "b", Size: 1, Checksum: 2, First: 3, Last: 4, MinTime: 5, MaxTime: 6}},
		Marks: map[string]uint64{"y": 0, "x": 7}}
	got, err := entry.ReadManifestChange([]byte(want))
	if err != nil || !reflect.DeepEqual(got, c) || string(c.Append(nil)) != want {
		t.Fatalf("decoded %+v, %v; encoded %q", got, err, c.Append(nil))
	}
	for n := range len(want) {
		if _, err := entry.ReadManifestChange([]byte(want[:n])); !errors.Is(err, entry.ErrCorrupt) {
			t.Errorf("cut to %d bytes: %v", n, err)
		}
	}
}

func FuzzManifestChange(f *testing.F) {
	f.Add(entry.ManifestChange{Remove: []string{"a"}, Add: []entry.Segment{{Name: "b"}}}.Append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := entry.ReadManifestChange(data)
		if err != nil {
			return
		}
		if again, err := entry.ReadManifestChange(c.Append(nil)); err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("%+v became %+v, %v", c, again, err)
		}
	})
}

func FuzzExcerpt(f *testing.F) {
	f.Add(new(entry.Builder).AppendExcerpt(nil, 7,
		entry.Record{Type: entry.Input, Ordinal: 3}, entry.Record{Type: entry.Void, Ordinal: 300}))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := entry.OpenExcerpt(data)
		if err != nil {
			return
		}
		var rec, found entry.Record
		for all := d.All(); ; {
			if more, _ := all.Next(&rec); !more {
				return
			}
			r, err := d.Reader(int(rec.Ordinal))
			if err == nil {
				_, err = r.Next(&found)
			}
			if err != nil || found.Ordinal != rec.Ordinal {
				t.Fatalf("record %d: found %d, %v", rec.Ordinal, found.Ordinal, err)
			}
		}
	})
}
