package extsort

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
)

func TestSortsWithinItsMemory(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	for _, memory := range []int{1, 1000, 1 << 20} {
		s, random := Sorter{memory: memory}, rand.New(rand.NewPCG(1, 2))
		var want []int64
		for i := range 333 {
			want = append(want, random.Int64N(600)-300)
			if err := s.Add(Record{}.Int(want[i])); err != nil || len(s.records)*sliceOverhead > memory {
				t.Fatalf("memory %d: %d records are held, error %v", memory, len(s.records), err)
			}
		}
		slices.Sort(want)
		for range 2 {
			var got []int64
			for data, err := range s.All() {
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, (*Record)(&data).NextInt())
			}
			if !slices.Equal(got, want) {
				t.Errorf("memory %d: got %v", memory, got)
			}
		}
		s.Close()
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("temporary files remain: %v", left)
	}
}

func TestSortYields(t *testing.T) {
	var s Sorter
	defer s.Close()
	yields := 0
	s.Work.Yield = func() { yields++ }
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(10_000) {
		err := s.Add(Record{}.Int(int64(n)))
		if err != nil {
			t.Fatal(err)
		}
	}
	err := s.spill()
	if err != nil || yields < 400 {
		t.Errorf("%d yields in over 100,000 comparisons, error %v", yields, err)
	}
}
