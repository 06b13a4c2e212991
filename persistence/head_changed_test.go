package persistence

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestListingCostsItsPageAndSeesLaterChanges(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	x, err := s.OpenIndex(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	name := func(i int) []byte { return AppendGrain(nil, "", "k", fmt.Sprintf("%05d", i)) }
	add := func(from, to int) {
		for i := from; i < to; i++ {
			x.Heads.newSlot(name(i)).Head = Head{Seq: 1, Last: 1}
		}
	}
	expect := func(want string) {
		t.Helper()
		page, err := x.Heads.List("", "k", "", "", 2)
		if err != nil || len(page) != 2 || page[0].Key+" "+page[1].Key != want {
			t.Fatalf("got %v, %v, want %s", page, err, want)
		}
	}
	add(10, 10_000)
	expect("00010 00011")
	if n := len(x.Heads.appendChanged(nil, string(AppendGrain(nil, "", "k", "")), "", "\xff", 2)); n != 2 {
		t.Errorf("a page of 2 has taken %d changed grains", n)
	}
	add(9, 10)
	x.Heads.drop(string(name(10)))
	expect("00009 00011")
	add(10, 11)
	expect("00009 00010")
	if err := x.Checkpoint(0, 0); err != nil {
		t.Fatal(err)
	}
	add(8, 9)
	expect("00008 00009")
}
