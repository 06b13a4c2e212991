package verify

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// find returns the first record of a shard's log that fits.
func (w *world) find(fits func(s *testShard, e *testEntry, r *record) bool) (*testShard, *testEntry, *record) {
	for id := uint64(1); id <= w.n; id++ {
		for _, e := range w.shards[id].entries {
			for _, r := range e.records {
				if fits(w.shards[id], e, r) {
					return w.shards[id], e, r
				}
			}
		}
	}
	w.t.Fatal("no record fits")
	return nil, nil, nil
}

// counterAt finds the record of counter c1 with a seq.
func (w *world) counterAt(seq uint64) (*testShard, *testEntry, *record) {
	return w.find(func(_ *testShard, _ *testEntry, r *record) bool {
		return r.kind == "counter" && string(r.key) == "c1" && r.seq == seq && r.kindOf == input
	})
}

// arrived finds an input that was sent, with sends of the same source before and behind it at its target.
func (w *world) arrived() (*testShard, *testEntry, *record) {
	count := map[[2]uint64]int{}
	return w.find(func(s *testShard, _ *testEntry, r *record) bool {
		if r.sender.kind == "" {
			return false
		}
		count[[2]uint64{s.id, r.cause.lineage}]++
		return count[[2]uint64{s.id, r.cause.lineage}] == 3
	})
}

// change replaces a value in the finished store; key is by prefix and the first that has it.
func (w *world) change(shard uint64, kind byte, fn func(k string, v []byte) []byte) {
	w.after = append(w.after, func(keys map[string][]byte) {
		for _, k := range sortedKeys(keys) {
			if strings.HasPrefix(k, bkey(shard, kind)) {
				if v := fn(k, bytes.Clone(keys[k])); v != nil {
					keys[k] = v
				} else {
					delete(keys, k)
				}
				return
			}
		}
		w.t.Errorf("no key of type %d in shard %d", kind, shard)
	})
}

// numbers changes the uv fields of a value; what stands behind them stays.
func numbers(v []byte, count int, fn func([]uint64)) []byte {
	f := make([]uint64, count)
	rest := v
	for i := range f {
		var n int
		f[i], n = binary.Uvarint(rest)
		rest = rest[n:]
	}
	rest = bytes.Clone(rest)
	fn(f)
	return append(uvs(nil, f...), rest...)
}

// with finds a shard of which a key of a type is there.
func (w *world) with(kind byte) uint64 {
	keys := w.keys()
	for id := uint64(1); id <= w.n; id++ {
		for k := range keys {
			if strings.HasPrefix(k, bkey(id, kind)) {
				return id
			}
		}
	}
	w.t.Fatalf("no shard has keys of type %d", kind)
	return 0
}

func set(v []byte) func(string, []byte) []byte {
	return func(string, []byte) []byte { return v }
}

func edit(count int, fn func([]uint64)) func(string, []byte) []byte {
	return func(_ string, v []byte) []byte { return numbers(v, count, fn) }
}

// TestDefects plants one defect at a time and looks for the finding that names it.
func TestDefects(t *testing.T) {
	for _, test := range []struct {
		name  string
		spoil func(w *world)
		want  string
	}{
		// --- the log ---
		{"entry missing", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { delete(keys, bkey(2, 1, big(4))) })
		}, "shard 2, index 5: the log has no entry 4"},
		{"log begins late", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { delete(keys, bkey(2, 1, big(1))) })
		}, "shard 2, index 2: the log begins here, but its floor is 0"},
		{"log ends before the applied index", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) {
				delete(keys, bkey(2, 1, big(uint64(len(w.shards[2].entries)))))
			})
		}, "was applied, but the log ends at"},
		{"frame CRC", func(w *world) { w.shards[3].entries[2].spoilFrameCRC = true }, "shard 3, index 3: CRC of the frame is"},
		{"entry CRC", func(w *world) { w.shards[3].entries[2].spoilEntryCRC = true }, "shard 3, index 3: CRC of the entry is"},
		{"frame under another key", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) {
				a, b := bkey(2, 1, big(3)), bkey(2, 1, big(4))
				keys[a], keys[b] = keys[b], keys[a]
			})
		}, "shard 2, index 3: CRC of the frame is"},
		{"frame of another shard", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(2, 1, big(1))] = keys[bkey(1, 1, big(1))] })
		}, "shard 2, index 1: CRC of the frame is"},
		{"empty log value", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(2, 1, big(3))] = []byte{} })
		}, "shard 2, index 3: frame truncated to 0 bytes"},
		{"log key of another form", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(2, 1, []byte{0, 1})] = []byte{} })
		}, "malformed log key"},
		{"term falls", func(w *world) {
			s := w.shards[2]
			last := s.entries[len(s.entries)-1]
			last.raftTerm, last.term = 1, 1
		}, "the Raft term decreases from 2 to 1"},
		{"frame format", func(w *world) { w.shards[3].entries[2].frameFormat = 1 }, "shard 3, index 3: frame format 2: written by a later version"},
		{"Raft type", func(w *world) { w.shards[3].entries[2].raftType = 3 }, "shard 3, index 3: Raft entry type 3: written by a later version"},
		{"entry format", func(w *world) { w.shards[3].entries[2].format = 2 }, "shard 3, index 3: entry format 2: written by a later version"},
		{"feature level", func(w *world) { w.shards[3].entries[2].feature = 6 },
			"shard 3, index 3: feature level 6: written by a later version"},
		{"record type", func(w *world) { w.shards[3].entries[2].recordTypeToCome = true },
			"shard 3, index 3: record 0: record type 20: written by a later version"},
		{"record field", func(w *world) { w.shards[3].entries[2].unknownRecordBits = true }, "fields 0x40000000: written by a later version"},
		{"odd extension", func(w *world) { w.shards[3].entries[2].oddExtension = true }, "extension 7: written by a later version"},
		{"bytes behind the records", func(w *world) { w.shards[3].entries[2].extra = []byte{0} },
			"shard 3, index 3: 1 bytes after the last record"},
		{"seq continues after a tombstone", func(w *world) {
			_, _, r := w.counterAt(3)
			r.kindOf = tombstone
		}, "counter/c1: seq 4 follows 0"},
		{"time runs back", func(w *world) {
			_, e, r := w.find(func(_ *testShard, e *testEntry, r *record) bool { return r.ordinal == 1 && e.index > 3 })
			e.base -= 1000
			r.time -= 1000
		}, "journal time decreases from"},

		// --- grains ---
		{"seq leaps", func(w *world) { _, _, r := w.counterAt(3); r.seq = 4 }, "counter/c1: seq 4 follows 2"},
		{"seq twice", func(w *world) { _, _, r := w.counterAt(3); r.seq = 2 }, "counter/c1: seq 2 follows 2"},
		{"first seq", func(w *world) { _, _, r := w.counterAt(1); r.seq = 2 }, "counter/c1: seq 2 follows 0"},
		{"back", func(w *world) { _, _, r := w.counterAt(4); r.back++ }, "counter/c1: back pointer is"},
		{"back in the first entry", func(w *world) { _, _, r := w.counterAt(1); r.back = 1 },
			"counter/c1: back pointer is 1, but the grain's previous entry is 0 entries earlier"},
		{"grain in another shard", func(w *world) {
			_, _, r := w.find(func(_ *testShard, _ *testEntry, r *record) bool { return r.kind == "counter" })
			for i := 0; ; i++ {
				key := fmt.Sprint("stray", i)
				if own := ownerOf("counter", key, 4); own == 4 {
					if s, _, _ := w.find(func(_ *testShard, _ *testEntry, x *record) bool { return x == r }); s.id != 4 {
						r.key = []byte(key)
						return
					}
					w.t.Fatal("the first counter is in the last shard")
				}
			}
		}, "this grain belongs to shard 4"},
		{"record without a grain", func(w *world) { _, _, r := w.counterAt(3); r.kind, r.key = "", nil },
			"record has no grain"},
		{"id twice", func(w *world) {
			_, _, r := w.find(func(_ *testShard, _ *testEntry, r *record) bool { return r.source == "pos" && string(r.id) == "b" })
			r.id = []byte("a")
		}, "id a of source pos duplicates index"},

		// --- producers ---
		{"sequence twice", func(w *world) {
			n := map[uint64]int{}
			_, _, r := w.find(func(s *testShard, _ *testEntry, r *record) bool {
				if r.sequence != 0 {
					n[s.id]++
				}
				return n[s.id] == 5
			})
			r.sequence -= 3
		}, "of producer gen follows"},
		{"epoch falls", func(w *world) {
			_, _, r := w.find(func(_ *testShard, _ *testEntry, r *record) bool { return r.epoch == 2 && r.sequence > 50 })
			r.epoch = 1
		}, "epoch of producer gen decreases from 2 to 1"},
		{"session epoch falls", func(w *world) {
			s := w.shards[1]
			w.now++
			s.open = append(s.open, &record{kindOf: session, producer: "fresh", epoch: 3, time: w.now})
			w.flush()
		}, "epoch of producer fresh decreases from 4 to 3"},
		{"expiry of nobody", func(w *world) {
			_, _, r := w.find(func(_ *testShard, _ *testEntry, r *record) bool { return r.kindOf == expiry })
			r.producer = "ghost"
		}, "expiry of unknown producer ghost"},
		{"session without a producer", func(w *world) {
			_, _, r := w.find(func(_ *testShard, _ *testEntry, r *record) bool { return r.kindOf == session })
			r.producer = ""
		}, "session record has no producer"},

		// --- turns ---
		{"digest", func(w *world) { _, _, r := w.counterAt(3); r.digest++ }, "counter/c1: outcome digest is"},
		{"effect is not the turn's", func(w *world) {
			_, _, r := w.counterAt(3)
			r.effects[0].payload = append(r.effects[0].payload, 0x18, 0x01)
			r.digest = digestOf(r)
		}, "counter/c1: effect 0 is a send to tally/"},
		{"effect left out", func(w *world) {
			_, _, r := w.counterAt(3)
			r.effects = nil
			r.digest = 0
		}, "0 effects are journaled, but replay produces 1"},
		{"turn fails", func(w *world) {
			_, _, r := w.counterAt(3)
			r.payload, _ = proto.Marshal(&accountv1.Charged{AmountCents: -1})
		}, "counter/c1: journaled as applied, but the turn fails on replay: amount must be positive"},
		{"payload broken", func(w *world) { _, _, r := w.counterAt(3); r.payload = []byte{0xff} }, "counter/c1: the payload cannot be decoded"},
		{"event unknown", func(w *world) { _, _, r := w.counterAt(3); r.event = "x.Y" }, "kind counter has no event x.Y"},
		{"event by its short name", func(w *world) { _, _, r := w.counterAt(3); r.event = "Charged" }, "kind counter has no event Charged"},

		// --- snapshots ---
		{"snapshot is not the fold", func(w *world) {
			r := w.snapshotOf("c1")
			r.payload[1]++
			r.snap.digest = xxhash.Sum64(r.payload)
		}, "differs from the replayed state"},
		{"snapshot of later", func(w *world) {
			_, _, r := w.counterAt(1)
			r.payload, _ = proto.Marshal(&accountv1.Charged{AmountCents: 1000, Merchant: "m1", TransactionId: "x"})
		}, "differs from the replayed state"},
		{"snapshot digest", func(w *world) { w.snapshotOf("c1").snap.digest++ }, "its bytes hash to"},
		{"snapshot seq", func(w *world) { w.snapshotOf("c1").seq-- }, "counter/c1: a snapshot at seq"},
		{"snapshot chunk missing", func(w *world) {
			r := w.snapshotOf("c2")
			r.snap.chunk = 2
		}, "counter/c2: chunk 2 of 3 does not follow the chunk before it"},
		{"snapshot chunks", func(w *world) {
			r := w.snapshotOf("c2")
			r.snap.chunks = 4
		}, "counter/c2: chunk 2 of 3 does not follow the chunk before it"},
		{"snapshot codec", func(w *world) { w.snapshotOf("c1").snap.codec = 5 }, "a snapshot with codec 5"},

		// --- sends ---
		{"taken in twice", func(w *world) {
			s, _, r := w.arrived()
			again := *r
			w.now++
			again.seq, again.time = w.seqs["tally/"+string(r.key)]+1, w.now
			s.open = append(s.open, &again)
			w.flush()
		}, "was received after"},
		{"never taken in", func(w *world) {
			_, e, r := w.arrived()
			e.records = without(e.records, r)
		}, "was never received by shard"},
		{"payload changed on the way", func(w *world) {
			_, _, r := w.arrived()
			r.payload = append(r.payload, 0x18, 0x05)
		}, "it arrived with a different payload, sender or trace"},
		{"type changed on the way", func(w *world) { _, _, r := w.arrived(); r.event = "x.Y" }, "it arrived as a x.Y"},
		{"target changed on the way", func(w *world) {
			s, _, r := w.arrived()
			for i := 0; ; i++ {
				key := fmt.Sprint("other", i)
				if ownerOf("tally", key, 4) == s.id {
					r.key = []byte(key)
					return
				}
			}
		}, "it arrived addressed to tally/other"},
		{"hops", func(w *world) { _, _, r := w.arrived(); r.hops = 3 }, "it arrived after 3 hops"},
		{"event time on the way", func(w *world) { _, _, r := w.arrived(); r.eventTime++ },
			"it arrived with event time"},
		{"trace on the way", func(w *world) { _, _, r := w.arrived(); r.trace = []byte("x") },
			"it arrived with a different payload, sender or trace"},
		{"lineage of the cause", func(w *world) { _, _, r := w.arrived(); r.cause.lineage = 99 },
			"it arrived from lineage 99"},
		{"nobody sent it", func(w *world) {
			s, _, r := w.arrived()
			stray := *r
			w.now++
			stray.seq, stray.time = w.seqs["tally/"+string(r.key)]+1, w.now
			stray.cause.index = 1000
			s.open = append(s.open, &stray)
			w.flush()
		}, "which sent no such event"},
		{"shard of the sender", func(w *world) { _, _, r := w.arrived(); r.sender.shard = 9 },
			"from shard 9, but that grain belongs to shard"},

		// --- derived keys ---
		{"head seq", func(w *world) { w.change(w.with(4), 4, edit(3, func(f []uint64) { f[0]++ })) }, "the log up to the applied index"},
		{"head index", func(w *world) { w.change(w.with(4), 4, edit(3, func(f []uint64) { f[1]-- })) }, "the log up to the applied index"},
		{"head time", func(w *world) { w.change(w.with(4), 4, edit(3, func(f []uint64) { f[2]++ })) }, "the log up to the applied index"},
		{"head missing", func(w *world) { w.change(w.with(4), 4, set(nil)) }, "is missing, but the log"},
		{"head of nobody", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) {
				keys[bkey(1, 4, []byte("\x00counter\x00nobody"))] = uvs(nil, 1, 2, 3)
			})
		}, "shard 1, head counter/nobody: the log up to the applied index"},
		{"head too long", func(w *world) {
			w.change(w.with(4), 4, func(_ string, v []byte) []byte { return append(v, 0) })
		}, "inline state: "},
		{"head newer than applied", func(w *world) { w.shards[w.with(4)].lag = 0; w.newer() }, "the log up to the applied index"},
		{"snap place", func(w *world) { w.change(w.with(5), 5, edit(3, func(f []uint64) { f[0]++ })) },
			"the log implies index"},
		{"snap missing", func(w *world) { w.change(w.with(5), 5, set(nil)) }, "is missing, but the log"},
		{"snap of nobody", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) {
				keys[bkey(1, 5, []byte("\x00counter\x00nobody\x00"), big(3))] = uvs(nil, 1, 2, 3)
			})
		}, "shard 1, snap counter/nobody seq 3: the log up to the applied index"},
		{"inbox", func(w *world) { w.change(w.with(6), 6, edit(3, func(f []uint64) { f[0]-- })) }, "implies effect"},
		{"inbox missing", func(w *world) { w.change(w.with(6), 6, set(nil)) }, "is missing, but the log"},
		{"inbox of nobody", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(1, 6, big(77))] = uvs(nil, 1, 0, 0) })
		}, "shard 1, inbox 77: no send was received from that source"},
		{"outbox ahead", func(w *world) { w.shards[2].cursor = 9999 },
			"shard 2, outbox: index 9999 is beyond the applied index"},
		{"producer watermark", func(w *world) { w.producer(func(f []uint64) { f[1]++ }) }, "producer gen: epoch 2, watermark"},
		{"producer epoch", func(w *world) { w.producer(func(f []uint64) { f[0]++ }) }, "producer gen: epoch 3"},
		{"producer time", func(w *world) { w.producer(func(f []uint64) { f[2]++ }) }, "producer gen: epoch 2"},
		{"producer entries", func(w *world) { w.producer(func(f []uint64) { f[4]++ }) }, "producer gen: the newest entries are"},
		{"producer missing", func(w *world) { w.change(w.with(8), 8, set(nil)) }, "is missing, but the log"},
		{"producer expired", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(1, 8, []byte("old"))] = uvs(nil, 1, 0, 5, 0) })
		}, "shard 1, producer old: the log up to the applied index"},
		{"id body", func(w *world) {
			w.change(w.with(9), 9, func(_ string, v []byte) []byte { v[len(v)-1]++; return v })
		}, "the log implies index"},
		{"id place", func(w *world) { w.change(w.with(9), 9, edit(3, func(f []uint64) { f[1]++ })) },
			"the log implies index"},
		{"id time", func(w *world) { w.change(w.with(9), 9, edit(3, func(f []uint64) { f[2]++ })) },
			"the log implies index"},
		{"id bucket", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) {
				for _, k := range sortedKeys(keys) {
					if k[8] == 9 {
						keys[k[:16]+string(k[16]+1)+k[17:]] = keys[k]
						delete(keys, k)
						return
					}
				}
			})
		}, "belongs to bucket"},
		{"id missing", func(w *world) { w.change(w.with(9), 9, set(nil)) }, "is missing, but the log"},
		{"id of nobody", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(1, 9, big(1), big(2))] = append(uvs(nil, 2, 0, 5), big(9)...) })
		}, "record 0 of index 2 is not the event with this id"},
		{"state is not the fold", func(w *world) { w.kept[1].state[1]++ }, "the stored state of counter/c3 at seq"},
		{"state of another seq", func(w *world) { w.kept[1].seq-- }, "the stored state of counter/c3 at seq"},
		{"state digest", func(w *world) {
			w.change(w.with(0x0b), 0x0b, func(_ string, v []byte) []byte { v[len(v)-1]++; return v })
		}, "the digest of the state is"},
		{"state bytes", func(w *world) {
			w.change(w.with(0x0b), 0x0b, func(_ string, v []byte) []byte { v[len(v)-9]++; return v })
		}, "the digest of the state is"},
		{"state too short", func(w *world) { w.change(w.with(0x0b), 0x0b, set([]byte{1, 1, 0, 0, 0, 0, 1, 2})) }, "no digest at the end"},
		{"state of nobody", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) {
				keys[bkey(1, 0x0b, []byte("\x00counter\x00nobody"))] = keys[bkey(ownerOf("counter", "c1", 4), 0x0b, []byte("\x00counter\x00c1"))]
			})
		}, "shard 1, state counter/nobody: its record"},
		{"state not applied", func(w *world) { w.stateKeyWith("c3", func(f []uint64) { f[0] = 1000 }) }, "state counter/c3: its record, seq 1000, is not in the log"},
		{"snapshot of a state", func(w *world) { w.stateKeyWith("c2", func(f []uint64) { f[3]-- }) },
			"state counter/c2: refers to the snapshot at seq"},
		{"later snapshot of a state", func(w *world) {
			_, e, r := w.find(func(_ *testShard, _ *testEntry, r *record) bool {
				return r.kindOf == snapshot && string(r.key) == "c1" && r.seq > 10
			})
			w.stateKeyWith("c1", func(f []uint64) { f[2], f[3], f[4], f[5] = r.seq, e.index, uint64(r.ordinal), uint64(r.time) })
		}, "state counter/c1: refers to the snapshot at seq 12"},
		{"flipped bit in an inline state", func(w *world) {
			w.inlineWith("p1", func(v []byte) []byte { v[len(v)-9] ^= 0x10; return v })
		}, "head counter/p1: inline state: the digest of the state is"},
		{"flipped bit in the digest of an inline state", func(w *world) {
			w.inlineWith("p1", func(v []byte) []byte { v[len(v)-1] ^= 0x10; return v })
		}, "head counter/p1: inline state: the digest of the state is"},
		{"inline state cut off", func(w *world) {
			w.inlineWith("p1", func(v []byte) []byte { return v[:9] })
		}, "head counter/p1: inline state: no digest at the end"},
		{"one byte behind a head", func(w *world) {
			w.inlineWith("p1", func([]byte) []byte { return []byte{1} })
		}, "head counter/p1: inline state: logic version is not a number"},
		{"inline state of another seq", func(w *world) {
			w.inlineWith("p1", func(v []byte) []byte { return w.sealed("p1", numbers(v, 6, func(f []uint64) { f[0]-- })) })
		}, "head counter/p1: the inline state is at seq 22, but the head is at seq 23"},
		{"inline state of the past", func(w *world) { // as a head kept from before the last record has it
			w.charge("p1", "", 1)
			w.flush()
			i := slices.IndexFunc(w.kept, func(k keptState) bool { return k.key == "p1" })
			w.kept[i].seq++
		}, "head counter/p1: the inline state differs from the replay of the records up to seq 24"},
		{"inline state is not the fold", func(w *world) {
			w.kept[slices.IndexFunc(w.kept, func(k keptState) bool { return k.key == "p1" })].state[1]++
		}, "head counter/p1: the inline state differs from the replay of the records up to seq 23"},
		{"snapshot of an inline state", func(w *world) {
			w.inlineWith("c2", func(v []byte) []byte { return w.sealed("c2", numbers(v, 6, func(f []uint64) { f[3]-- })) })
		}, "head counter/c2: the inline state refers to the snapshot at seq"},
		{"inline state of nobody", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) {
				keys[bkey(1, 4, []byte("\x00counter\x00nobody"))] = keys[bkey(ownerOf("counter", "p1", 4), 4, []byte("\x00counter\x00p1"))]
			})
		}, "shard 1, head counter/nobody: the log up to"},
		{"applied digest", func(w *world) {
			w.change(2, 3, func(_ string, v []byte) []byte { v[len(v)-3]++; return v })
		}, "shard 2, applied: digest is"},
		{"applied term", func(w *world) { w.change(2, 3, edit(6, func(f []uint64) { f[1]-- })) }, "shard 2, applied: term is 1"},
		{"applied lineage", func(w *world) { w.change(2, 3, edit(6, func(f []uint64) { f[3]++ })) },
			"applied: the lineage is 3, but the first data entry has 2"},
		{"applied last data", func(w *world) { w.change(2, 3, edit(6, func(f []uint64) { f[4]-- })) }, "shard 2, applied: last data entry is"},
		{"applied last time", func(w *world) { w.change(2, 3, edit(6, func(f []uint64) { f[5]++ })) }, "shard 2, applied: last journal time is"},
		{"applied behind what is there", func(w *world) { w.change(2, 3, edit(6, func(f []uint64) { f[0]-- })) }, "the log up to"},
		{"applied missing", func(w *world) { w.change(2, 3, set(nil)) }, "the log up to the applied index 0 has no record"},
		{"applied without voters", func(w *world) {
			w.change(2, 3, func(_ string, v []byte) []byte { return v[:len(v)-2] })
		}, "shard 2, applied: the configuration has no voters"},
		{"applied cut off", func(w *world) {
			w.change(2, 3, func(_ string, v []byte) []byte { return v[:3] })
		}, "shard 2, applied: "},
		{"floor above applied", func(w *world) { w.change(2, 3, edit(6, func(f []uint64) { f[2] = 10000 })) }, "the floor 10000 is above"},
		{"commit behind the end", func(w *world) { w.shards[2].hard = [3]uint64{2, 1, 10000} }, "shard 2, hard: index 10000 was committed, but the log ends at"},
		{"hard term", func(w *world) { w.shards[2].hard = [3]uint64{1, 1, 3} }, "shard 2, hard: the term is 1, but the log has an entry of term 2"},
		{"hard missing", func(w *world) { w.change(2, 2, set(nil)) }, "shard 2, hard: is missing"},
		{"hard too long", func(w *world) {
			w.change(2, 2, func(_ string, v []byte) []byte { return append(v, 1) })
		}, "shard 2, hard: 1 bytes after the last field"},

		// --- keys that should not be ---
		{"timer key of no form", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(2, 0x0a, []byte("x"))] = []byte{1} })
		}, "shard 2, timer x: malformed timer key"},
		{"unknown key", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(2, 0x44)] = []byte{1} })
		}, "shard 2, key of type 0x44: unknown key type"},
		{"key type to come", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(2, 0x1e)] = []byte{1} })
		}, "shard 2, key of type 0x1e: unknown key type"},
		{"descent without a split", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(2, 0)] = make([]byte, 18) })
		}, "shard 2, descent: the log up to the applied index"},
		{"key of the node", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(0, 1)] = []byte{1} })
		}, "unknown node-level key"},
		{"shard that is not there", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[bkey(5, 2)] = []byte{1} })
		}, "shard 5 hard: key of a nonexistent shard: the store has 4"},
		{"key of no form", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys["zzz"] = []byte{1} })
		}, "key 7a7a7a: key of a nonexistent shard"},
		{"short key inside", func(w *world) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[string(big(2))] = []byte{1} })
		}, "key 0000000000000002"},

		// --- the node ---
		{"node missing", func(w *world) { w.change(0, 0x7f, set(nil)) }, "shard 0 node: is missing"},
		{"node format", func(w *world) { w.change(0, 0x7f, set([]byte(`{"format":7,"shards":4}`))) },
			"format 7: written by a later version"},
		{"node shards", func(w *world) { w.change(0, 0x7f, set([]byte(`{"format":1,"shards":3}`))) }, "3 shards: must be a power of two"},
		{"node not readable", func(w *world) { w.change(0, 0x7f, set([]byte(`{`))) },
			"shard 0 node: cannot be decoded"},
		{"node of another processor", func(w *world) {
			w.change(0, 0x7f, set([]byte(`{"format":1,"goarch":"other","shards":4,"node_id":1}`)))
		}, "written on other"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := rich(t).fill()
			test.spoil(w)
			r := w.check(nil)
			for _, f := range r.Findings {
				if strings.Contains(f.String(), test.want) {
					t.Logf("of %d: %v", r.Total, f)
					return
				}
			}
			t.Errorf("want a finding with %q, got %d:", test.want, r.Total)
			for _, f := range r.Findings[:min(len(r.Findings), 10)] {
				t.Log(f)
			}
		})
	}
}

func (w *world) snapshotOf(key string) *record {
	_, _, r := w.find(func(_ *testShard, _ *testEntry, r *record) bool { return r.kindOf == snapshot && string(r.key) == key })
	r.payload = bytes.Clone(r.payload)
	return r
}

// producer edits the value of the producer gen, up to its first entry.
func (w *world) producer(fn func([]uint64)) {
	w.after = append(w.after, func(keys map[string][]byte) {
		for _, k := range sortedKeys(keys) {
			if k[8] == 8 && k[9:] == "gen" {
				keys[k] = numbers(keys[k], 6, fn)
				return
			}
		}
		w.t.Error("no shard knows the producer")
	})
}

// inlineWith edits the state in the head of a counter.
func (w *world) inlineWith(key string, fn func([]byte) []byte) {
	w.after = append(w.after, func(keys map[string][]byte) {
		k := bkey(ownerOf("counter", key, w.n), 4, []byte("\x00counter\x00"+key))
		v := keys[k]
		n := 0
		for range 3 {
			_, m := binary.Uvarint(v[n:])
			n += m
		}
		if n == len(v) {
			w.t.Errorf("the head of %s has no state", key)
		}
		keys[k] = append(v[:n:n], fn(bytes.Clone(v[n:]))...)
	})
}

// sealed makes the digest of the newest state of a counter fit.
func (w *world) sealed(key string, v []byte) []byte {
	var state []byte
	for _, k := range w.kept {
		if k.key == key {
			state = k.state
		}
	}
	seq, _ := binary.Uvarint(v)
	return binary.LittleEndian.AppendUint64(v[:len(v)-8], xxhash.Sum64(binary.LittleEndian.AppendUint64(bytes.Clone(state), seq)))
}

// stateKeyWith edits the state key of a counter, and makes its digest fit.
func (w *world) stateKeyWith(key string, fn func([]uint64)) {
	w.after = append(w.after, func(keys map[string][]byte) {
		k := bkey(ownerOf("counter", key, w.n), 0x0b, []byte("\x00counter\x00"+key))
		i := slices.IndexFunc(w.kept, func(k keptState) bool { return k.key == key })
		v := numbers(keys[k], 6, fn)
		seq, _ := binary.Uvarint(v)
		digest := xxhash.Sum64(binary.LittleEndian.AppendUint64(bytes.Clone(w.kept[i].state), seq))
		keys[k] = binary.LittleEndian.AppendUint64(v[:len(v)-8], digest)
	})
}

// newer lets the applied state of the first shard with heads lag behind its other keys.
func (w *world) newer() {
	id := w.with(4)
	current := map[string][]byte{}
	w.shards[id].derive(current)
	w.shards[id].lag = 3
	w.after = append(w.after, func(keys map[string][]byte) {
		for k, v := range current {
			if k[8] == 4 {
				keys[k] = v
			}
		}
	})
}

func without(records []*record, r *record) []*record {
	var out []*record
	for _, x := range records {
		if x != r {
			out = append(out, x)
		}
	}
	return out
}
