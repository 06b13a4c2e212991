package persistence

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestCompactionsLeaveTheLogAlone(t *testing.T) {
	const shards, flushes, entries, entryBytes = 4, 30, 200, 1300
	s, err := Open(Options{Dir: "data", FS: vfs.NewMem(), Shards: shards})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for shard := uint64(1); shard <= shards; shard++ {
		x, err := s.OpenIndex(shard, 1)
		must(t, err)
		x.Local.state.unsealed = longLogBytes
		must(t, x.Checkpoint(0, 0))
	}
	random := rand.New(rand.NewPCG(1, 1))
	for flush := range uint64(flushes) {
		b := s.NewBatch()
		for shard := uint64(1); shard <= shards; shard++ {
			for i := range uint64(entries) {
				_ = b.Set(logKey(nil, shard, 1+flush*entries+i), make([]byte, entryBytes), nil)
				_ = b.Set(binary.BigEndian.AppendUint16(key(shard, keyHead), uint16(random.IntN(1000))), make([]byte, 20), nil)
			}
			_ = b.Set(key(shard, keyHard), []byte{1}, nil)
		}
		if err := b.Commit(pebble.NoSync); err != nil {
			t.Fatal(err)
		} else if err := s.db.Flush(); err != nil {
			t.Fatal(err)
		}
		for s.compactions.busy() {
			time.Sleep(time.Millisecond)
		}
	}
	total, logBytes := s.Metrics().Total(), uint64(shards*flushes*entries*entryBytes)
	t.Logf("compactions wrote %d bytes for %d of log", total.TableBytesCompacted, logBytes)
	if total.TableBytesCompacted == 0 || total.TableBytesCompacted > 2*logBytes {
		t.Errorf("compactions wrote %d bytes for %d of log", total.TableBytesCompacted, logBytes)
	}
}
