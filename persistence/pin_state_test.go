package persistence

import (
	"bytes"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
)

func TestFloorDropsAnOutdatedStoredState(t *testing.T) {
	w := newScribe(t)
	for name, state := range map[string]string{"a": "current", "b": "outdated"} {
		grain := AppendGrain(nil, "", "k", name)
		w.write(entry.Record{Type: entry.Input, Kind: "k", Key: []byte(name), Seq: 1})
		head, err := w.Heads.Get(grain)
		noError(t, err)
		w.Heads.PutState(grain, head, State{Seq: 1, Data: bytes.Repeat([]byte(state), inlineBytes)}, true)
	}
	w.raise()
	if !w.mentions("outdated") {
		t.Fatal("the state is not stored")
	}
	key := []byte("b") // its state follows another one in the store
	w.write(entry.Record{Type: entry.Input, Kind: "k", Key: key, Seq: 2},
		entry.Record{Type: entry.Snapshot, Kind: "k", Key: key, Seq: 2, Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1}})
	if w.raise(); w.mentions("outdated") {
		t.Error("the large state outlives the empty snapshot that replaced it")
	}
	if !w.mentions("current") {
		t.Error("another grain's state was removed")
	}
}
