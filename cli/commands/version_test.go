package commands

import (
	"runtime/debug"
	"testing"
)

func TestBuildSource(t *testing.T) {
	const pseudo, at = "v0.0.0-20260102030405-0123456789ab", "2026-01-02T03:04:05Z"
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.time", Value: at}}
	for _, test := range []struct {
		module   string
		settings []debug.BuildSetting
		want     buildJSON
	}{
		{"(devel)", nil, buildJSON{}},
		{"v0.1.0", nil, buildJSON{}},
		{pseudo, nil, buildJSON{Commit: "0123456789ab", CommitTime: at}},
		{pseudo, checkout, buildJSON{Commit: "0123456789abcdef", CommitTime: at}},
		{"v0.1.0", checkout, buildJSON{Commit: "0123456789abcdef", CommitTime: at}},
	} {
		var got buildJSON
		got.setSource(&debug.BuildInfo{Main: debug.Module{Version: test.module}, Settings: test.settings})
		if got != test.want {
			t.Errorf("got %+v, want %+v", got, test.want)
		}
	}
}
