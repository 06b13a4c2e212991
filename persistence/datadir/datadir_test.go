package datadir

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestPebbleFormatIsPinned(t *testing.T) {
	if PebbleFormat != 24 {
		t.Errorf("format %d: released versions cannot open it", PebbleFormat)
	}
}

// A power cut during an fsync of the watermark may tear the slot being synced and the slot being written.
func TestTornSlotsLeaveTheSyncedOne(t *testing.T) {
	d := Dir{vfs.NewMem(), ""}
	tracker := NewTracker(d, &Report{}, nil)
	if err := tracker.Start(); err != nil {
		t.Fatal(err)
	}
	defer tracker.Close()
	for length := int64(1); length < 10; length++ {
		if err := errors.Join(tracker.sync(), tracker.record(tracker.mark.WALs[:], extent{5, length})); err != nil {
			t.Fatal(err)
		}
		file, _ := d.ReadFile(WatermarkFile)
		for torn := range int64(slots) {
			if w, ok := decodeWatermark(file); !ok || synced(w.WALs[:], 5) != max(0, length-torn) {
				t.Fatalf("length %d, %d torn slots: %v, %v", length, torn, w.WALs[0], ok)
			}
			file[(tracker.slot+slots-torn)%slots*slotStride+50]++
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add((&watermark{Sequence: 3}).encode(nil))
	f.Add([]byte("\x01\x03abc\x02\x09"))
	f.Add([]byte("000012.log"))
	f.Fuzz(func(t *testing.T, b []byte) {
		minUnflushedWAL(b)
		parseName(string(b))
		file := make([]byte, slots*slotStride)
		copy(file, b)
		if w, ok := decodeWatermark(file); ok && !bytes.Contains(file, w.encode(nil)) {
			t.Errorf("decoded a slot that is not in the file: %v", w)
		}
	})
}
