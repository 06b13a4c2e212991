package layout

import "testing"

func FuzzNameRoundTrip(f *testing.F) {
	f.Add(uint64(1), uint64(0), ^uint64(0), ".bak")
	f.Add(uint64(64), uint64(1<<40), uint64(0xe), "/../x")
	f.Fuzz(func(t *testing.T, shard, version, nonce uint64, suffix string) {
		want := Name{Local, shard, version, nonce}
		if got, ok := Parse(want.String()); !ok || got != want {
			t.Errorf("Parse(%q) = %v, %t", want, got, ok)
		}
		if _, ok := Parse(want.String() + suffix); ok && suffix != "" {
			t.Errorf("accepted the suffix %q", suffix)
		}
	})
}
