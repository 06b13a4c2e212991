package extsort

import (
	"errors"
	"strings"
	"testing"
)

// Key k has k%3 records, each as large as a page.
func sorterOfKeys(t *testing.T, keys int64, reserve func(int64) error) *Sorter {
	s := &Sorter{memory: 1 << 20, Space: Space{Reserve: reserve}}
	t.Cleanup(s.Close)
	padding := strings.Repeat("x", minPageBytes)
	for key := range keys {
		for n := range key % 3 {
			err := s.Add(Record{}.Int(key).Int(n).Text(padding))
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return s
}

func TestIndexFindsRecordsInBoundedMemory(t *testing.T) {
	for _, keys := range []int64{0, 100, maxPages + 5000} {
		var reserved int64
		s := sorterOfKeys(t, keys, func(bytes int64) error {
			reserved += bytes
			return nil
		})
		x, err := s.Index()
		if err != nil {
			t.Fatal(err)
		}
		if len(x.pages) > maxPages || len(x.tail) > 2*s.memory {
			t.Errorf("%d keys keep %d pages and %d bytes in memory", keys, len(x.pages), len(x.tail))
		}
		s.Close()
		for key := range keys + 1 {
			var found int64
			for r, err := range x.Find(Record{}.Int(key)) {
				if err != nil || r.NextInt() != key || r.NextInt() != found {
					t.Fatalf("record %d of key %d is wrong: %v", found, key, err)
				}
				found++
			}
			if key < keys && found != key%3 {
				t.Fatalf("key %d has %d records", key, found)
			}
		}
		x.Close()
		if reserved != 0 {
			t.Errorf("%d bytes stay reserved", reserved)
		}
	}
}

func TestIndexReportsALackOfSpace(t *testing.T) {
	full := errors.New("full")
	s := sorterOfKeys(t, 5000, nil)
	s.Space.Reserve = func(bytes int64) error {
		if bytes > 0 {
			return full
		}
		return nil
	}
	_, err := s.Index()
	if !errors.Is(err, full) {
		t.Errorf("got %v", err)
	}
}
