package extsort

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRunsAreCompressed(t *testing.T) {
	s, random := Sorter{memory: 8 * blockBytes}, rand.NewChaCha8([32]byte{})
	defer s.Close()
	var want [][]byte
	var size int64
	for i := range 60 {
		record := make([]byte, i*blockBytes/10)
		_, _ = random.Read(record[:len(record)/4])
		want, size = append(want, record), size+int64(len(record))
		if err := s.Add(record); err != nil {
			t.Fatal(err)
		}
	}
	slices.SortFunc(want, bytes.Compare)
	for record, err := range s.All() {
		if err != nil || !bytes.Equal(record, want[0]) {
			t.Fatalf("%d records before the end: got %d bytes, error %v", len(want), len(record), err)
		}
		want = want[1:]
	}
	if len(want) > 0 || s.Size() < size/4 || s.Size() > size/2 {
		t.Errorf("%d records are missing, and %d bytes take %d", len(want), size, s.Size())
	}
}
