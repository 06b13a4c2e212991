package granary

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli/config"
	"github.com/granary-dev/granary/gateway"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/granary.yaml and the key table")

func configLimits() (all []config.Limit) {
	for _, l := range limits() {
		all = append(all, config.Limit(l))
	}
	return all
}

// TestSampleConfiguration: docs/granary.yaml has every key, and changes nothing.
func TestSampleConfiguration(t *testing.T) {
	const path = "docs/granary.yaml"
	want := config.Sample(configLimits())
	if *rewrite {
		if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s is not what the keys say (%v); run: go test . -run Configuration -rewrite", path, err)
	}
	check := func(values map[string]string) error {
		_, err := gateway.ParseLimits(values)
		return err
	}
	text := strings.Replace(want, `data_dir: ""`, "data_dir: here", 1) // the one key that has no default
	file := filepath.Join(t.TempDir(), "granary.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := config.Load(config.Sources{File: file, Limits: configLimits(), CheckLimits: check})
	if err != nil {
		t.Fatal(err)
	}
	nothing := filepath.Join(t.TempDir(), "empty.yaml")
	if err := os.WriteFile(nothing, []byte("data_dir: here"), 0o600); err != nil {
		t.Fatal(err)
	}
	defaults, err := config.Load(config.Sources{File: nothing, Limits: configLimits()})
	if err != nil {
		t.Fatal(err)
	}
	for i, s := range got.Settings() {
		if d := defaults.Settings()[i]; s.Key != d.Key || s.Value != d.Value {
			t.Errorf("%s is %q in %s, but %q by default", s.Key, s.Value, path, d.Value)
		}
		if !strings.Contains(string(s.Origin), ".yaml:") {
			t.Errorf("%s is not in %s", s.Key, path)
		}
	}
}

// TestConfigurationTable: docs/reference/configuration.md has the keys as they are.
func TestConfigurationTable(t *testing.T) {
	const path = "docs/reference/configuration.md"
	const begin, end = "<!-- keys: written by go test . -run Configuration -rewrite -->\n", "<!-- end of keys -->\n"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(text), begin)
	table, behind, closed := strings.Cut(rest, end)
	if !ok || !closed {
		t.Fatalf("%s has no place for the keys", path)
	}
	want := config.Table()
	if *rewrite {
		if err := os.WriteFile(path, []byte(before+begin+want+end+behind), 0o600); err != nil {
			t.Fatal(err)
		}
		table = want
	}
	if table != want {
		t.Errorf("the keys in %s are not those there are; run: go test . -run Configuration -rewrite", path)
	}
}
