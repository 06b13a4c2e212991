package verify

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// withMeta gives a world a meta group of four entries, two of which are applied, a full identity and a replica that is
// over. Its bytes are made by the documentation.
func withMeta(t *testing.T) *world {
	w := newWorld(t, 2)
	w.charge("a", "", 1)
	w.flush()
	w.after = append(w.after, func(keys map[string][]byte) {
		keys[bkey(0, 0x7f)] = fmt.Appendf(nil, `{"format":1,"goarch":%q,"shards":2,"node_id":3,"store_id":"00112233445566778899aabbccddeeff",`+
			`"cluster_id":18446744073709551615,"cluster_name":"fraud","boot_epoch":12,"birth_vote":"ffeeddccbbaa99887766554433221100","peers":["a:1","b:2"]}`, runtime.GOARCH)
		keys[bkey(0, 0x10, big(1), big(7<<32|3))] = append([]byte{1}, "its digest is another"...)
		keys[bkey(0, 0x10, big(2), big(1))] = []byte{2}
		for index, data := range []string{"", "a command", "\x08\x01", "beyond"} {
			e := &testEntry{index: uint64(index) + 1, raftTerm: 2, frameFormat: 1}
			b := append(uvs([]byte{1, byte(index & 2)}, 2), data...)
			crc := withCRC(append(append(big(1<<63), big(e.index)...), b...))
			keys[bkey(1<<63, 1, big(e.index))] = append(b, crc[len(crc)-4:]...)
		}
		keys[bkey(1<<63, 2)] = uvs(nil, 2, 1, 3)
		state := []byte("a state")
		keys[bkey(1<<63, 3)] = append(binary.LittleEndian.AppendUint64(uvs(nil, 2, 2, 0, 1<<63, 0, 0), xxhash.Sum64(state)), 0x08, 0x01)
		keys[bkey(1<<63, 0x14)] = binary.LittleEndian.AppendUint64(state, xxhash.Sum64String("a state"))
	})
	return w
}

// TestMeta: a meta group, an identity and a quarantine as they should be are no finding; each of them spoilt is.
func TestMeta(t *testing.T) {
	w := withMeta(t).fill()
	r := w.check(nil)
	none(t, r)
	if r.NodeID != 3 || r.Entries != 7 || r.Changes != 2 || r.Empty != 3 {
		t.Errorf("%+v", r)
	}
	del := func(k string) func(map[string][]byte) {
		return func(keys map[string][]byte) { delete(keys, k) }
	}
	put := func(k string, v []byte) func(map[string][]byte) {
		return func(keys map[string][]byte) { keys[k] = v }
	}
	node := func(rest string) func(map[string][]byte) {
		return put(bkey(0, 0x7f), fmt.Appendf(nil, `{"format":1,"goarch":%q,"shards":2,%s}`, runtime.GOARCH, rest))
	}
	const meta = 1 << 63
	digest := func(s string) []byte { return binary.LittleEndian.AppendUint64([]byte(s), xxhash.Sum64String(s)) }
	for _, test := range []struct {
		name  string
		spoil func(keys map[string][]byte)
		want  string
	}{
		{"a gap", del(bkey(meta, 1, big(2))), "shard 9223372036854775808, index 3: the log has no entry 2; the rest"},
		{"a flipped bit", func(keys map[string][]byte) { keys[bkey(meta, 1, big(2))][5] ^= 1 }, "index 2: CRC of the frame"},
		{"a short log", func(keys map[string][]byte) {
			for i := uint64(2); i <= 4; i++ {
				delete(keys, bkey(meta, 1, big(i)))
			}
		}, "index 2 was applied, but the log ends at 1"},
		{"no hard state", del(bkey(meta, 2)), "shard 9223372036854775808, hard: is missing"},
		{"an old hard state", put(bkey(meta, 2), uvs(nil, 1, 1, 3)), "hard: the term is 1, but the log has an entry of term 2"},
		{"no state", del(bkey(meta, 0x14)), "meta: is missing, though index 2 was applied"},
		{"no applied", del(bkey(meta, 3)), "meta: a state is stored, but no entry was applied"},
		{"a flipped bit in the state", func(keys map[string][]byte) { keys[bkey(meta, 0x14)][0] ^= 1 }, "meta: the digest of the state is"},
		{"another state", put(bkey(meta, 0x14), digest("another state")), "applied: digest is"},
		{"no digest", put(bkey(meta, 0x14), []byte("short")), "meta: truncated to 5 bytes"},
		{"another applied term", func(keys map[string][]byte) { keys[bkey(meta, 3)][1] = 1 },
			"applied: term is 1, but the log has 2"},
		{"a floor", func(keys map[string][]byte) { keys[bkey(meta, 3)][2] = 1 }, "floor 1, last data entry 0, last journal time 0: must be 9223372036854775808, 0, 0, 0"},
		{"a head", put(bkey(meta, 4), nil), "the meta group has no such key"},
		{"two states", put(bkey(meta, 0x14, []byte("x")), nil), "meta x: malformed key for its type"},
		{"a state in a shard", put(bkey(1, 0x14), digest("a state")), "shard 1, meta: unknown key type"},
		{"a shard beside it", put(bkey(meta+1, 2), nil), "key of a nonexistent shard"},
		{"a shard before it", put(bkey(meta-1, 2), nil), "key of a nonexistent shard"},
		{"a quarantine within a shard", put(bkey(1, 0x10), nil), "shard 1, quarantine: unknown key type"},
		{"a quarantine for no reason", put(bkey(0, 0x10, big(2), big(1)), nil),
			"shard 0 quarantine of shard 2 replica 1: replica status is not a number"},
		{"an end to come", put(bkey(0, 0x10, big(2), big(1)), []byte{3}),
			"replica status 3: written by a later version"},
		{"a quarantine of nobody", put(bkey(0, 0x10, big(2), big(0)), []byte{1}), "replica 0"},
		{"node 0", node(`"node_id":0`), "node id is 0"},
		{"node 0 of a cluster", node(`"node_id":0,"boot_epoch":1,"cluster_id":4,"cluster_name":"x"`),
			"belongs to a cluster but has no node id"},
		{"a large node", node(`"node_id":4294967296`), "node id 4294967296 is too large"},
		{"a store id", node(`"node_id":1,"store_id":"XYZ"`), "store id XYZ is not"},
		{"a vote", node(`"node_id":1,"birth_vote":"XYZ"`), "bootstrap vote XYZ is not"},
		{"a cluster without a name", node(`"node_id":1,"cluster_id":255`),
			"cluster id 00000000000000ff and name must both be set"},
		{"many peers", node(`"node_id":1,"peers":["` + strings.Repeat(`x","`, 64) + `y"]`), "65 peers"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := withMeta(t).fill()
			w.after = append(w.after, test.spoil)
			r := w.check(nil)
			for _, f := range r.Findings {
				if strings.Contains(f.String(), test.want) {
					return
				}
			}
			t.Errorf("want a finding with %q, got %v", test.want, r.Findings)
		})
	}
	t.Run("not registered", func(t *testing.T) {
		w := withMeta(t).fill()
		w.after = append(w.after, node(`"node_id":0,"boot_epoch":1`))
		none(t, w.check(nil))
	})
}
