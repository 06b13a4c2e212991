package verify

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"runtime"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func uvs(b []byte, vs ...uint64) []byte {
	for _, v := range vs {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func str(b []byte, ss ...string) []byte {
	for _, s := range ss {
		b = append(uvs(b, uint64(len(s))), s...)
	}
	return b
}

type nameTable struct{ names []string }

func (n *nameTable) of(s string) uint64 {
	i := slices.Index(n.names, s)
	if i < 0 {
		n.names = append(n.names, s)
		i = len(n.names) - 1
	}
	return uint64(i)
}

func (n *nameTable) record(r *record, base int64) []byte {
	var there uint64
	var b []byte
	field := func(bit int, is bool, add func()) {
		if is {
			there |= 1 << bit
			add()
		}
	}
	name := func(s string) { b = uvs(b, n.of(s)) }
	field(0, r.tenant != "", func() { name(r.tenant) })
	field(1, r.kind != "", func() { name(r.kind); b = str(b, string(r.key)) })
	field(2, r.seq != 0, func() { b = uvs(b, r.seq) })
	field(3, r.back != 0, func() { b = uvs(b, r.back) })
	field(4, r.time != base, func() { b = uvs(b, uint64(r.time-base)) })
	field(5, r.event != "", func() { name(r.event) })
	field(6, r.eventTime != 0, func() { b = binary.AppendVarint(b, r.eventTime) })
	field(7, r.source != "", func() { name(r.source) })
	field(8, len(r.id) > 0, func() { b = str(b, string(r.id)) })
	field(9, r.producer != "", func() { name(r.producer); b = uvs(b, r.epoch) })
	field(10, r.sequence != 0, func() { b = uvs(b, r.sequence) })
	field(11, r.cause.index != 0, func() { b = uvs(b, r.cause.lineage, r.cause.index, uint64(r.cause.ordinal)) })
	field(12, r.sender.kind != "", func() {
		b = uvs(b, r.sender.shard, uint64(r.sender.effect))
		name(r.sender.kind)
		b = str(b, string(r.sender.key))
	})
	field(13, r.hops != 0, func() { b = uvs(b, r.hops) })
	field(14, len(r.trace) > 0, func() { b = str(b, string(r.trace)) })
	field(15, len(r.headers) > 0, func() {
		b = uvs(b, uint64(len(r.headers)))
		for _, h := range r.headers {
			b = str(b, string(h[0]), string(h[1]))
		}
	})
	field(17, r.logic != 0, func() { b = uvs(b, r.logic) })
	field(18, r.digest != 0, func() { b = binary.LittleEndian.AppendUint64(b, r.digest) })
	field(19, len(r.payload) > 0, func() { b = str(b, string(r.payload)) })
	field(20, len(r.effects) > 0, func() {
		b = uvs(b, uint64(len(r.effects)))
		for _, e := range r.effects {
			switch e.kindOf {
			case 2:
				b = uvs(append(b, 2), 0b10011110, n.of(e.event))
				b = uvs(str(b, string(e.payload)), e.due, e.timer, e.every)
				continue
			case 3:
				b = uvs(append(b, 3), 0b10000, e.timer)
				continue
			case 5:
				b = uvs(append(b, 5), 0)
				continue
			}
			if b = append(b, e.kindOf); len(e.token) > 0 {
				b = uvs(b, 0b1000111, n.of(e.kind))
			} else {
				b = uvs(b, 0b111, n.of(e.kind))
			}
			b = str(b, string(e.key))
			name(e.event)
			if b = str(b, string(e.payload)); len(e.token) > 0 {
				b = str(b, string(e.token))
			}
		}
	})
	field(24, len(r.reason) > 0, func() { b = str(b, string(r.reason)) })
	field(25, r.timer != 0, func() { b = uvs(b, r.timer) })
	field(26, r.snap.chunk != 0, func() {
		b = uvs(b, uint64(r.snap.chunk), uint64(r.snap.chunks), uint64(r.snap.codec), uint64(r.snap.key))
		b = uvs(binary.LittleEndian.AppendUint64(b, r.snap.digest), 0)
	})
	return append(uvs([]byte{r.kindOf}, there), b...)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func withCRC(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (e *testEntry) data() []byte {
	if e.empty {
		return nil
	}
	var n nameTable
	var records [][]byte
	for _, r := range e.records {
		records = append(records, n.record(r, e.base))
	}
	switch {
	case e.recordTypeToCome:
		records[0][0] = 20
	case e.oddExtension:
		records[0] = append(uvs([]byte{1}, 1<<27, 1, 7), str(nil, "x")...)
	case e.unknownRecordBits:
		records[0] = uvs([]byte{1}, 1<<30)
	}
	b := uvs([]byte{byte(e.format)}, 0, 0, 0, e.feature, e.lineage, e.term, e.index, e.previous, uint64(e.base), uint64(len(n.names)))
	b = uvs(str(b, n.names...), uint64(len(records)))
	for _, r := range records {
		b = str(b, string(r))
	}
	b = withCRC(append(b, e.extra...))
	if e.spoilEntryCRC {
		b[len(b)-1] ^= 0x10
	}
	return b
}

func (e *testEntry) frame(shard uint64) []byte {
	place := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, shard), e.index)
	b := append(uvs([]byte{1 + e.frameFormat, e.raftType}, e.raftTerm), e.data()...)
	sum := crc32.Checksum(append(place, b...), castagnoli)
	if e.spoilFrameCRC {
		sum ^= 1
	}
	return binary.LittleEndian.AppendUint32(b, sum)
}

func bkey(shard uint64, kind byte, rest ...[]byte) string {
	return string(binary.BigEndian.AppendUint64(nil, shard)) + string(kind) + string(bytes.Join(rest, nil))
}

func big(v uint64) []byte { return binary.BigEndian.AppendUint64(nil, v) }

// fill puts the distances back into the records.
func (s *testShard) fill() {
	type at struct{ entry, before uint64 }
	last := map[string]*at{}
	for _, e := range s.entries {
		for _, r := range e.records {
			if r.kindOf == session || r.kindOf == expiry || r.kindOf == logicChange || r.kindOf == answer {
				continue
			}
			name := r.kind + "/" + string(r.key)
			a := last[name]
			if a == nil {
				a = &at{}
				last[name] = a
			}
			before := a.entry
			if before == e.index {
				before = a.before
			}
			if r.back = 0; before != 0 {
				r.back = e.index - before
			}
			if r.kindOf != snapshot && a.entry != e.index {
				a.before, a.entry = a.entry, e.index
			}
		}
	}
}

// derive gives the keys beside the log, from the entries that were applied.
func (s *testShard) derive(keys map[string][]byte) {
	type head struct {
		seq, index uint64
		time       int64
	}
	type prod struct {
		epoch, mark uint64
		time        int64
		runs        [][2]uint64
	}
	heads, prods := map[string]*head{}, map[string]*prod{}
	eras, cuts := map[string][][2]uint64{}, map[string]uint64{}
	var digest, lastData uint64
	var lastTime int64
	timers := map[string][]uint64{} // due, every, index, ordinal, effect by grain and id
	upTo := len(s.entries) - s.lag
	for _, e := range s.entries[:upTo] {
		if e.empty || e.isVoid() {
			continue
		}
		data := e.data()
		digest = xxhash.Sum64(append(binary.LittleEndian.AppendUint64(nil, digest), data[len(data)-4:]...))
		lastData = e.index
		for _, r := range e.records {
			lastTime = r.time
			grain := r.tenant + "\x00" + r.kind + "\x00" + string(r.key)
			switch r.kindOf {
			case session:
				if prods[r.producer] == nil {
					prods[r.producer] = &prod{}
				}
				prods[r.producer].epoch, prods[r.producer].time = r.epoch, r.time
				continue
			case expiry:
				delete(prods, r.producer)
				continue
			case settlement:
				continue // see deadKeys
			case logicChange:
				var kept [][2]uint64
				for _, e := range eras[r.kind] {
					if e[0] >= r.logic {
						kept = append(kept, e)
					}
				}
				if len(kept) == 0 {
					kept = [][2]uint64{{r.logic, e.index}}
				}
				eras[r.kind], cuts[r.kind] = kept, e.index
				continue
			case answer:
				keys[bkey(s.id, 6, big(r.cause.lineage))] = uvs(nil, r.cause.index, uint64(r.cause.ordinal), uint64(r.sender.effect))
				if len(r.reason) == 0 {
					keys[bkey(s.id, 0x12, big(uint64(r.time/(6*3600*1e6))), []byte(grain), []byte{0}, big(r.seq))] = uvs(nil, e.index, uint64(r.ordinal))
				}
				continue
			}
			if n := len(eras[r.kind]); r.kindOf != snapshot && r.logic != 0 && (n == 0 || eras[r.kind][n-1][0] != r.logic) {
				eras[r.kind] = append(eras[r.kind], [2]uint64{r.logic, e.index})
			}
			h := heads[grain]
			if h == nil {
				h = &head{}
				heads[grain] = h
			}
			if r.kindOf == snapshot {
				if r.snap.chunk == 1 {
					keys[bkey(s.id, 5, []byte(grain), []byte{0}, big(r.seq))] = uvs(nil, e.index, uint64(r.ordinal), uint64(r.time))
				}
				continue
			}
			h.seq, h.index, h.time = r.seq, e.index, r.time
			name := func(id uint64) string { return grain + "\x00" + string(big(id)) }
			if p := timers[name(r.timer)]; p != nil {
				if p[1] == 0 {
					delete(timers, name(r.timer))
				} else {
					for p[0] <= uint64(r.time) {
						p[0] += p[1]
					}
				}
			}
			for n, x := range r.effects {
				switch x.kindOf {
				case 2:
					timers[name(x.timer)] = []uint64{x.due, x.every, e.index, uint64(r.ordinal), uint64(n)}
				case 3:
					delete(timers, name(x.timer))
				}
			}
			switch {
			case r.sequence != 0:
				p := prods[r.producer]
				if p == nil {
					p = &prod{}
					prods[r.producer] = p
				}
				p.epoch, p.mark, p.time = r.epoch, r.sequence, r.time
				if n := len(p.runs); n > 0 && p.runs[n-1][1] == e.index {
					p.runs[n-1][0] = r.sequence
				} else {
					p.runs = append(p.runs, [2]uint64{r.sequence, e.index})
				}
			case r.sender.kind != "" && r.cause.index != 0:
				keys[bkey(s.id, 6, big(r.cause.lineage))] = uvs(nil, r.cause.index, uint64(r.cause.ordinal), uint64(r.sender.effect))
			case len(r.id) > 0:
				id := xxhash.Sum64String(grain + "\x00" + r.source + "\x00" + string(r.id))
				body := xxhash.Sum64String(r.event + "\x00" + string(r.payload))
				keys[bkey(s.id, 9, big(uint64(r.time/(6*3600*1e6))), big(id))] =
					binary.LittleEndian.AppendUint64(uvs(nil, e.index, uint64(r.ordinal), uint64(r.time)), body)
			}
		}
	}
	for grain, h := range heads {
		keys[bkey(s.id, 4, []byte(grain))] = uvs(nil, h.seq, h.index, uint64(h.time))
	}
	for name, p := range timers {
		keys[bkey(s.id, 0x0a, []byte{0}, big(p[0]), []byte(name))] = nil
		keys[bkey(s.id, 0x0a, []byte{1}, []byte(name))] = uvs(nil, p...)
	}
	for kind, of := range eras {
		v := uvs(nil, cuts[kind], uint64(len(of)))
		for _, e := range of {
			v = uvs(v, e[0], e[1])
		}
		keys[bkey(s.id, 0x11, []byte(kind))] = v
	}
	for id, p := range prods {
		p.runs = p.runs[max(0, len(p.runs)-64):]
		v := uvs(nil, p.epoch, p.mark, uint64(p.time), uint64(len(p.runs)))
		for _, r := range p.runs {
			v = uvs(v, r[0], r[1])
		}
		keys[bkey(s.id, 8, []byte(id))] = v
	}
	if upTo == 0 {
		return
	}
	keys[bkey(s.id, 7)] = uvs(nil, s.cursor)
	v := uvs(nil, uint64(upTo), s.entries[upTo-1].raftTerm, 0, s.id, lastData, uint64(lastTime))
	v = append(binary.LittleEndian.AppendUint64(v, digest), 0x08, 0x01) // ConfState: voters = 1
	keys[bkey(s.id, 3)] = v
}

// keys is the whole store.
func (w *world) keys() map[string][]byte {
	keys := map[string][]byte{}
	keys[bkey(0, 0x7f)] = fmt.Appendf(nil, `{"format":1,"goarch":%q,"shards":%d,"node_id":7}`, runtime.GOARCH, w.n)
	for id, s := range w.shards {
		for _, e := range s.entries {
			keys[bkey(id, 1, big(e.index))] = e.frame(id)
		}
		if n := len(s.entries); n > 0 {
			last := s.entries[n-1]
			if s.hard == [3]uint64{} {
				s.hard = [3]uint64{last.raftTerm, 1, last.index - 1}
			}
			keys[bkey(id, 2)] = uvs(nil, s.hard[0], s.hard[1], s.hard[2])
		}
		s.derive(keys)
	}
	for _, k := range w.kept {
		w.stateKey(keys, k)
	}
	for _, f := range w.after {
		f(keys)
	}
	return keys
}

// write writes the keys into a store on a file system in memory, in n batches.
func write(t testing.TB, keys map[string][]byte, batches int, change func(*pebble.Options), finish func(*pebble.DB)) *vfs.MemFS {
	fs := vfs.NewMem()
	p := &pebble.Options{FS: fs, FormatMajorVersion: pebble.FormatNewest, Logger: quiet{}}
	if change != nil {
		change(p)
	}
	db, err := pebble.Open(testDir, p)
	if err != nil {
		t.Fatal(err)
	}
	names := slices.Sorted(maps.Keys(keys))
	for i := range batches {
		b := db.NewBatch()
		for _, k := range names[len(names)*i/batches : len(names)*(i+1)/batches] {
			if err := b.Set([]byte(k), keys[k], nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := b.Commit(pebble.Sync); err != nil {
			t.Fatal(err)
		}
	}
	if finish != nil {
		finish(db)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return fs
}
