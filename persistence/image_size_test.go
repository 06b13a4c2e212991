package persistence

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
)

// A follower refuses a snapshot whose estimate does not fit, and an idle leader may never compact its truncated log.
func TestSnapshotEstimateOmitsTruncatedLog(t *testing.T) {
	const entries, entryBytes = 8, 64 << 10
	w := newScribe(t)
	random, payload := rand.NewChaCha8([32]byte{}), make([]byte, entryBytes)
	for seq := range uint64(entries) {
		_, _ = random.Read(payload)
		w.write(entry.Record{Type: entry.Input, Kind: "k", Key: []byte("a"), Seq: seq + 1, Payload: payload})
	}
	w.live("a")
	w.raise()
	must(t, w.Checkpoint(0, 0))
	must(t, w.store.db.Flush())
	estimate := func() uint64 {
		image, err := w.store.Image(1)
		must(t, err)
		defer image.Close()
		return image.Meta().Bytes
	}
	if got := estimate(); got < entries*entryBytes {
		t.Errorf("estimated %d bytes for a log of %d", got, entries*entryBytes)
	}
	must(t, w.Truncate(math.MaxUint64))
	if got := estimate(); got >= entryBytes {
		t.Errorf("estimated %d bytes after the truncation, want less than %d", got, entryBytes)
	}
}
