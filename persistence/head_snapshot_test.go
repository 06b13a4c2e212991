package persistence

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
)

// The bytes of store format 5, which must never change. The checksum is the low half of the XXH64 of "abc".
const storedHeadWithSnapshot = "07" + "0c" + "64" + "00" + "01020304" + "05" + "06" + "990977ad" + "616263"

func TestHeadSnapshotFormat(t *testing.T) {
	head := Head{Seq: 7, Last: 12, Time: 100}
	s := headSnapshot{last: entry.HeadSnapshot{Exclusive: true, Back: 2, Age: 3, Ordinal: 4},
		at: SnapshotPointer{Seq: 7, Index: 14, Ordinal: 5, Time: 103}, logic: 6, checksum: 0xad770999, data: []byte("abc")}
	stored := s.append(head.append(nil))
	if got := hex.EncodeToString(stored); got != storedHeadWithSnapshot {
		t.Fatalf("encoded as %s", got)
	}
	gotHead, state, err := decodeHeadWithState(stored)
	if err != nil || gotHead != head || !reflect.DeepEqual(state, s.state()) {
		t.Fatalf("decoded as %+v and %+v: %v", gotHead, state, err)
	}
	if _, _, err := decodeHeadWithState(append(stored, 'd')); err == nil {
		t.Fatal("a corrupt state was accepted")
	}
}

func FuzzHeadSnapshot(f *testing.F) {
	seed, _ := hex.DecodeString(storedHeadWithSnapshot)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, stored []byte) {
		head, rest, _ := decodeHead(stored)
		s, err := decodeHeadSnapshot(head, rest)
		if err != nil {
			return
		}
		again, err := decodeHeadSnapshot(head, s.append(nil))
		if err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%+v became %+v: %v", s, again, err)
		}
	})
}
