package config

import "testing"

func TestCPUs(t *testing.T) {
	const invalid = ""
	for text, want := range map[string]string{"2": "2", "0.5": "0.5", "1500m": "1.5", "auto": "auto", "0": "auto",
		"-1": invalid, "NaN": invalid, "Inf": invalid, "0.1m": invalid, "m": invalid, "2Gi": invalid} {
		v := zeroIs("auto", cpus(new(float64)))
		got := invalid
		if v.Set(text) == nil {
			got = v.String()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestShardsFollowCPUs(t *testing.T) {
	for setting, want := range map[string]int{"auto": 256, "500m": 16, "7.5": 32} {
		e, err := Load(Sources{Form: Clustered, Cores: 64, Environ: []string{"GRANARY_CPUS=" + setting,
			"GRANARY_DATA_DIR=d", "GRANARY_BOOTSTRAP_EXPECT=3", "GRANARY_JOIN=127.0.0.1:1", "GRANARY_INSECURE=true"}})
		if err != nil {
			t.Fatal(err)
		}
		if e.Shards != want {
			t.Errorf("cpus %s on 64 cores: %d shards, want %d", setting, e.Shards, want)
		}
	}
}
