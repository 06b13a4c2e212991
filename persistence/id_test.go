package persistence

import (
	"math"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
)

func TestLongIDsExpireWithTheirResults(t *testing.T) {
	const day = 4 * bucketMicros
	w, grain := newScribe(t), AppendGrain(nil, "", "k", "a")
	for seq := uint64(1); seq <= 100; seq++ {
		w.time += day
		w.write(entry.Record{Type: entry.Input, Kind: "k", Key: []byte("a"), Seq: seq, ID: bigEndian(seq),
			Reply: []byte("r"), Extensions: []entry.Extension{{ID: entry.ExtensionFingerprint, Data: bigEndian(seq)}}})
		w.raise()
		noError(t, w.Checkpoint(0, w.time-day))
		if seq%7 == 0 {
			w.Index = ask(w.store)
		}
		oldest := max(seq, 33) - 32
		k, found, err := w.IDs.FindLong(IDHash(grain, "", bigEndian(oldest)), w.time)
		noError(t, err)
		receipts, err := w.Receipts.OfIDs(k.Index)
		noError(t, err)
		outcome, _, err := w.Receipts.Outcome(grain, oldest)
		noError(t, err)
		if !found || len(receipts) != 1 || outcome == nil || len(w.IDs.filters) > 3 {
			t.Fatalf("day %d: found %t, receipts %v, outcome %v, %d filters", seq, found, receipts, outcome, len(w.IDs.filters))
		}
	}
	byType := map[byte]int{}
	for _, e := range keysOf(t, w.store, 1) {
		byType[e.k[8]]++
	}
	if max(byType[keyID], byType[keyIDReceipt], byType[keyOutcome]) > 48 {
		t.Errorf("keys by type: %v", byType)
	}
}

func TestNewIDsSeldomReadAMonthOfIDs(t *testing.T) {
	const ids, fresh = 60_000, 1000
	w := newScribe(t)
	for i := range ids {
		w.IDs.note(filterHash(i), Known{Long: true, Time: w.time - longWindowMicros/ids*int64(i)})
	}
	reads := 0
	for bucket := range w.IDs.filters {
		for i := range fresh {
			if !w.IDs.surelyNew(bucket, filterHash(-1-i)) {
				reads++
			}
		}
	}
	if reads > fresh/10 {
		t.Errorf("%d new ids cost %d reads", fresh, reads)
	}
}

func TestOverfullFilterFreesItsMemory(t *testing.T) {
	f := filter{long: true, stages: [][]uint64{make([]uint64, longFilterMost/8)}, inLast: math.MaxInt32}
	f.add(1)
	f.add(2)
	if f.stages != nil || !f.has(1) {
		t.Errorf("%d stages; has an added id: %t", len(f.stages), f.has(1))
	}
}
