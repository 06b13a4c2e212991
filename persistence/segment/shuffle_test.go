package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/steps"
)

// readings is an entry that gains from shuffling. It has constant, stored and copied planes, and long pieces.
func readings(index uint64) Entry {
	random := rand.New(rand.NewPCG(5, 6))
	all := make([]entry.Record, 400)
	for i := range all {
		payload := binary.AppendUvarint([]byte("\x08"), random.Uint64N(300))
		payload = binary.LittleEndian.AppendUint32(append(payload, "\x15"...), random.Uint32()&0x03000300)
		all[i] = entry.Record{Type: entry.Input, Kind: "meter", Key: fmt.Append(nil, i%20), Seq: uint64(1 + i/20),
			Time: int64(i), Payload: payload, Effects: []entry.Effect{{Type: entry.Send, Kind: "grid", Payload: payload}},
			Headers: []entry.Attribute{{Name: []byte("a"), Value: bytes.Repeat([]byte("b"), 40*(i%3))}}}
	}
	return entryOf(index, all...)
}

func TestTheSmallerFormIsStored(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 8))
	var words [8][]byte
	for i := range words {
		words[i] = fmt.Appendf(nil, "#%016x%016x%016x", random.Uint64(), random.Uint64(), random.Uint64())
	}
	texts := make([]entry.Record, 400)
	for i := range texts {
		texts[i] = entry.Record{Type: entry.Input, Kind: "note", Payload: words[random.IntN(len(words))]}
	}
	entries := []Entry{readings(1), entryOf(2, texts...), readings(3), entryOf(4, texts...)}
	data, info := build(t, 1, entries)
	wantEntries(t, must(readAll(t, storeOf(t, data), info, nil)), entries)
	for i, b := range must(Open(t.Context(), storeOf(t, data), info, nil)).blocks {
		if p := b.parts[0]; p.shuffled != (p.kind == "meter") {
			t.Errorf("block %d: %+v", i, p)
		}
	}
}

// FuzzShuffle gives arbitrary bytes to both directions.
func TestWriterYieldsWithinABlock(t *testing.T) {
	w, yields := NewWriter(io.Discard), 0
	w.YieldWith(func() { yields++ })
	for i := range uint64(20) {
		must(0, w.Add(readings(i+1)))
	}
	added := yields
	must(w.Finish("s"))
	if added < 20 || yields-added < 10 || len(w.footer.blocks) != 1 {
		t.Errorf("%d yields for 20 entries, and %d to compress %d blocks", added, yields-added, len(w.footer.blocks))
	}
}

func FuzzShuffle(f *testing.F) {
	var s shuffler
	for _, e := range []Entry{journal(2, 3)[1], everyForm()[20], readings(1)} {
		rows := new(blockBuilder).addEntry(&e).rest
		rows = rows[:min(len(rows), 2000)]
		f.Add(rows)
		f.Add(must(decompress(s.shuffle(rows, &steps.Counter{}), nil)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if rows, _ := unshuffle(data, 1<<16, nil); len(rows) > 1<<16 {
			t.Fatalf("%d bytes exceed the limit", len(rows))
		}
		rows, err := unshuffle(must(decompress(s.shuffle(data, &steps.Counter{}), nil)), maxSection, nil)
		if err != nil || !bytes.Equal(rows, data) {
			t.Fatalf("changed in a round trip: %v", err)
		}
	})
}
