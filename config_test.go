package granary

import (
	"cmp"
	"flag"
	"fmt"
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
	want := sample(configLimits())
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
	want := keyTable()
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

// sample is a file with every key at its default, and what each is.
func sample(limits []config.Limit) string {
	var b strings.Builder
	b.WriteString(`# Node configuration: granary start --config granary.yaml
#
# Every key is shown with its default; only data_dir is required. Flags override environment variables
# (GRANARY_LISTEN_API, GRANARY_LIMITS_CONNECTIONS), which override this file.
# Add --print-config to see the effective values and their sources.
`)
	section := ""
	for _, k := range config.Keys() {
		in, name, nested := strings.Cut(k.Name, ".")
		indent := ""
		if nested {
			indent = "  "
		} else {
			in, name = "", k.Name
		}
		b.WriteString("\n")
		if in != "" && in != section {
			b.WriteString(in + ":\n")
		}
		section = in
		for _, line := range wrapped(k.Doc, 100) {
			b.WriteString(indent + "# " + line + "\n")
		}
		if k.Name != "limits" {
			empty := `""`
			if k.Name == "join" {
				empty = "[]"
			}
			b.WriteString(indent + name + ": " + cmp.Or(k.Value.String(), empty) + "\n")
			continue
		}
		b.WriteString("limits:\n")
		for _, l := range limits {
			fmt.Fprintf(&b, "  %s: %s # %s\n", l.Name, l.Default, l.Doc)
		}
	}
	return b.String()
}

// keyTable is all keys as a table in Markdown.
func keyTable() string {
	var b strings.Builder
	b.WriteString("| Key | Flag | Default | Description |\n|---|---|---|---|\n")
	for _, k := range config.Keys() {
		name, value := k.Name, "`"+k.Value.String()+"`"
		if k.Value.String() == "" {
			value = "–"
		}
		if name == "limits" {
			name = "limits.NAME"
		}
		fmt.Fprintf(&b, "| `%s` | `--%s` | %s | %s |\n", name, k.Flag, value, k.Doc)
	}
	return b.String()
}

// wrapped breaks a text into lines.
func wrapped(text string, width int) (lines []string) {
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(line)+1+len(word) > width {
			lines, line = append(lines, line), ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}
