package measurements

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"

	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// TestEvents checks that events address the run's probes and carry the drawn amount and incompressible padding.
func TestEvents(t *testing.T) {
	const source, drawn = "loadtest/abcdefghijkl", 10_000
	feed, again := NewFeed(10_000, 7), NewFeed(10_000, 7)
	all := make([]Measurement, drawn)
	for i := range all {
		all[i], _ = feed.Next()
		if m, _ := again.Next(); m != all[i] {
			t.Fatalf("the same seed drew %v, then %v", all[i], m)
		}
	}
	var compressed bytes.Buffer
	compressor := gzip.NewWriter(&compressed)
	for i, e := range Events(source, all) {
		var m probev1.Measured
		if err := m.UnmarshalVT(e.GetProtobuf()); err != nil || m.GetAmount() != all[i].Amount {
			t.Fatalf("event %d carries %v (%v), want %d", i, &m, err, all[i].Amount)
		}
		if _, err := compressor.Write(m.GetPadding()); err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(e.GetGrain(), "probe/abcdefghijkl-") || e.GetSource() != source {
			t.Fatalf("event %d is for %s, from %s", i, e.GetGrain(), e.GetSource())
		}
	}
	if err := compressor.Close(); err != nil || compressed.Len() < drawn*100 {
		t.Errorf("the padding compresses to %d bytes per event (%v), want 100", compressed.Len()/drawn, err)
	}
}

func TestRecountIsWrong(t *testing.T) {
	for _, c := range []struct {
		measured, acknowledged, unknown uint64
		want                            string
	}{
		{10, 10, 0, ""},
		{12, 10, 2, ""},
		{10, 10, 2, ""},
		{9, 10, 2, "missing 1 of 10 acknowledged"},
		{13, 10, 2, "counted 1 more than were sent"},
	} {
		if got := (&Recount{Measured: c.measured}).Wrong(c.acknowledged, c.unknown); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
