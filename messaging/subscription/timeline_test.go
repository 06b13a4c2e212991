package subscription_test

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
)

// timelineOf has one entry of two records at each time in its first shard. Time 0 is an empty entry.
func timelineOf(t *testing.T, times ...int64) *world {
	w := newWorld(t, 1)
	for _, time := range times {
		var data []byte
		if p := w.index[0].Place(); time != 0 {
			var b entry.Builder
			b.Reset(time)
			for _, name := range []byte("xy") {
				b.Append(&entry.Record{Type: entry.Input, Kind: "a", Key: []byte{'k', '0', '-', name, byte(time)}, Seq: 1,
					Time: time})
			}
			data = b.Close(entry.Header{Lineage: 1, Term: 5, Index: p.Index + 1, Previous: p.Data})
		}
		w.commit(0, w.write(0, data))
	}
	return w
}

// withoutStamps returns a position as release 0.1.0 wrote it.
func withoutStamps(position string) string {
	rest, _ := base64.RawURLEncoding.DecodeString(position)
	old := []byte{1, rest[1]}
	rest = rest[2:]
	copyNumber := func() uint64 {
		number, size := binary.Uvarint(rest)
		old, rest = append(old, rest[:size]...), rest[size:]
		return number
	}
	name := copyNumber()
	old, rest = append(old, rest[:name]...), rest[name:]
	for range copyNumber() {
		copyNumber() // the lineage
		copyNumber() // the index
		if midway := copyNumber()&1 != 0; midway {
			copyNumber()
			copyNumber()
		}
		rest = rest[4:]
	}
	return base64.RawURLEncoding.EncodeToString(binary.LittleEndian.AppendUint32(old, uint32(xxhash.Sum64(old))))
}

func TestPositionFromALostTimelineIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		before, after []int64
		read          int // records; 0 subscribes from now
		oldFormat     bool
		refused       bool
	}{
		"unchanged":               {before: []int64{1, 2, 0}, after: []int64{1, 2, 0, 3}},
		"other entry":             {before: []int64{1, 2}, after: []int64{1, 7, 8}, refused: true},
		"other entry, all read":   {before: []int64{1, 2}, after: []int64{1, 7, 8}, read: 4, refused: true},
		"other entry, half read":  {before: []int64{1, 2}, after: []int64{1, 7, 8}, read: 3, refused: true},
		"lost entry was not read": {before: []int64{1, 2}, after: []int64{1, 7, 8}, read: 2},
		"entry became empty":      {before: []int64{1, 2}, after: []int64{1, 0, 8}, refused: true},
		"empty entry got records": {before: []int64{1, 0}, after: []int64{1, 7, 8}, refused: true},
		"empty shard got records": {before: []int64{0, 0}, after: []int64{0, 7, 8}, refused: true},
		"old format":              {before: []int64{1, 2}, after: []int64{1, 2, 3}, read: 3, oldFormat: true},
		"old format, lost":        {before: []int64{1, 2}, after: []int64{1, 0, 8}, oldFormat: true, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := timelineOf(t, c.before...)
			cfg := w.config()
			cfg.Kind, cfg.Bytes, cfg.Beginning = "a", 1, c.read > 0
			r := w.subscribe(cfg)
			for (!r.opened || len(r.got[0]) < c.read) && r.step() {
			}
			cfg.Position, cfg.Beginning = r.position, false
			if c.oldFormat {
				cfg.Position = withoutStamps(r.position)
			}
			for r = timelineOf(t, c.after...).subscribe(cfg); !r.live && r.step(); {
			}
			if c.refused != (r.refusal != nil && r.refusal.Reason == answer.PositionOutOfRange) || c.refused == r.opened {
				t.Fatalf("refusal %v after records %q; want refused: %v", r.refusal, r.got[0], c.refused)
			}
		})
	}
}

func TestStampedPositionsResumeAnywhere(t *testing.T) {
	for seed := range uint64(10) {
		w := newWorld(t, seed)
		for i := range uint64(90) {
			w.happen(i%shards, 20)
		}
		cfg := w.config()
		cfg.Stream, cfg.Bytes, cfg.Beginning = "s", 100, true
		r := w.subscribe(cfg)
		for !r.live && r.step() {
			if r.opened && w.rng.IntN(4) == 0 {
				r.resume()
			}
		}
		if r.refusal != nil || !slices.EqualFunc(r.got, w.messages, slices.Equal) {
			t.Fatalf("seed %d: refusal %v, got %q, want %q", seed, r.refusal, r.got, w.messages)
		}
	}
}
