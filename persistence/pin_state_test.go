package persistence

import (
	"bytes"
	"testing"

	"github.com/granary-dev/granary/persistence/entry"
)

func TestFloorDropsAnOutdatedStoredState(t *testing.T) {
	w := newScribe(t)
	grain, key := AppendGrain(nil, "", "k", "a"), []byte("a")
	w.write(entry.Record{Type: entry.Input, Kind: "k", Key: key, Seq: 1})
	head, err := w.Head(grain)
	noError(t, err)
	w.PutState(grain, head, State{Seq: 1, Data: bytes.Repeat([]byte("outdated"), inlineBytes)}, true)
	w.raise()
	if !w.mentions("outdated") {
		t.Fatal("the state is not stored")
	}
	w.write(entry.Record{Type: entry.Input, Kind: "k", Key: key, Seq: 2},
		entry.Record{Type: entry.Snapshot, Kind: "k", Key: key, Seq: 2, Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1}})
	if w.raise(); w.mentions("outdated") {
		t.Error("the large state outlives the empty snapshot that replaced it")
	}
}
