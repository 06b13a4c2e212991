package chunk_test

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/record"
)

// In a recycled WAL, an unwritten sector holds old bytes, which may differ from the intended ones by a single bit.
func TestTornRecycledWAL(t *testing.T) {
	const sector, header, number = 512, 11, 7
	for name, test := range map[string]struct {
		chunks  []int // sizes, including the header
		wrong   int   // offset of the byte that differs
		corrupt bool
	}{
		"last byte in an unwritten sector":  {[]int{sector + 1}, sector, false},
		"first byte in an unwritten sector": {[]int{sector - 1, 100}, sector - 1, false},
		"the next chunk shares the sector":  {[]int{sector + 1, 100}, sector, true},
		"many bytes of the sector match":    {[]int{sector + 100}, sector, true},
	} {
		var file bytes.Buffer
		w := record.NewLogWriter(&file, number, record.LogWriterConfig{WriteWALSyncOffsets: func() bool { return false }})
		for _, size := range test.chunks {
			if _, err := w.WriteRecord(bytes.Repeat([]byte{0x55}, size-header)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		wal := bytes.Repeat([]byte{0xee}, 3*sector)
		copy(wal, file.Bytes()[:file.Len()-header]) // a crash writes no trailer
		wal[test.wrong] ^= 2
		if found := damage(t, wal, number); len(found) > 0 != test.corrupt {
			t.Errorf("%s: %d findings", name, len(found))
		}
	}
}
