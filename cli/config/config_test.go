package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/spf13/pflag"
	"pgregory.net/rapid"
)

var testLimits = []Limit{{"connections", "10000", "connections open at once"}, {"idle-timeout", "5m", "that a connection may be idle"}}

func checkTestLimits(values map[string]string) error {
	for name, value := range values {
		switch name {
		case "connections":
			if _, err := strconv.ParseUint(value, 10, 31); err != nil {
				return fmt.Errorf("limit %s: %q is not a whole number of at least 1", name, value)
			}
		case "idle-timeout":
			if values["connections"] == "13" {
				return errors.New("limits do not go together")
			}
		default:
			return fmt.Errorf("there is no limit %q", name)
		}
	}
	return nil
}

// world is where configurations are loaded from in a test.
type world struct {
	t    *testing.T
	dir  string
	form Form
}

// load reads lines: those that begin with GRANARY_ are the environment, those with -- the flags, the others the file.
func (w *world) load(lines string) (*Effective, error) {
	s := Sources{Cores: 2, Form: w.form, Limits: testLimits, CheckLimits: checkTestLimits, Flags: pflag.NewFlagSet("", pflag.ContinueOnError)}
	Bind(s.Flags, w.form == Alone)
	var file, flags []string
	for line := range strings.SplitSeq(strings.ReplaceAll(lines, "DIR/", w.dir+"/"), "\n") {
		switch {
		case strings.HasPrefix(line, variablePrefix):
			s.Environ = append(s.Environ, line)
		case strings.HasPrefix(line, "--") && line != "---":
			flags = append(flags, strings.Fields(line)...)
		default:
			file = append(file, line)
		}
	}
	if err := s.Flags.Parse(flags); err != nil {
		return nil, err
	}
	if len(file) > 0 && w.form == Clustered {
		s.File = filepath.Join(w.dir, "granary.yaml")
		if err := os.WriteFile(s.File, []byte(strings.Join(file, "\n")), 0o600); err != nil {
			w.t.Fatal(err)
		}
	}
	return Load(s)
}

// TestScripts runs testdata. Directives: load (see world.load) shows all that is wrong, or the settings that are no
// defaults; dev does so for a node on its own; print shows the whole configuration as YAML.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		w := &world{t: t, dir: t.TempDir()}
		if err := GenerateKey(filepath.Join(w.dir, "gossip.key")); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(w.dir, "short.key"), []byte("c2hvcnQ=\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.form = Clustered
			if d.Cmd == "dev" {
				w.form = Alone
			}
			e, err := w.load(d.Input)
			var out strings.Builder
			switch {
			case err != nil:
				out.WriteString(err.Error() + "\n")
			case d.Cmd == "print":
				out.WriteString(e.YAML())
			default:
				for _, s := range e.Settings() {
					if s.Origin != byDefault || s.Key == keyShards && s.Value != "64" {
						fmt.Fprintf(&out, "%s = %s (%s)\n", s.Key, s.Value, s.Origin)
					}
				}
			}
			return strings.ReplaceAll(out.String(), w.dir, "DIR")
		})
	})
}

// TestEveryFieldHasAKey sets each key to another value than its default and sees to it that all of the struct has changed.
func TestEveryFieldHasAKey(t *testing.T) {
	c := Default()
	values := map[string]string{"number": "5", "size": "200MiB", "duration": "7s", "level": "error",
		"HOST:PORT": "[::1]:9", "string": "s", "URL": "https://h", "fraction": "0.5"}
	byKey := map[string]string{"tls_mode": "prefer", "log.format": "json", "tuning.commit_delay": "1ms",
		"tuning.batch_size": "32KiB"}
	for _, k := range Keys() {
		if k.Doc == "" || k.Usage == "" || !strings.HasSuffix(k.Doc, ".") {
			t.Errorf("%s is not described", k.Name)
		}
	}
	for _, k := range c.keysWith(testLimits) {
		v := k.Value
		text := cmp.Or(byKey[k.Name], values[v.Type()])
		if v.Type() == "names" {
			text = "a,b"
		}
		if v.Type() == "bool" {
			text = map[string]string{"true": "false", "false": "true"}[v.String()]
		}
		if err := v.Set(text); err != nil || v.String() != text {
			t.Errorf("%s: %q is %q, %v", k.Name, text, v.String(), err)
		}
	}
	was, is := reflect.ValueOf(Default()), reflect.ValueOf(c)
	for i := range was.NumField() {
		if reflect.DeepEqual(was.Field(i).Interface(), is.Field(i).Interface()) {
			t.Errorf("no key sets %s", was.Type().Field(i).Name)
		}
	}
	for _, a := range []Addresses{c.Listen, c.Advertise} {
		if a.API == "" || a.API != a.Peer || a.API != a.Gossip {
			t.Errorf("no key sets one of %+v", a)
		}
	}
}

// TestWhatIsPrintedIsReadAgain: any configuration, printed and loaded again, is the same, however it came about.
func TestWhatIsPrintedIsReadAgain(t *testing.T) {
	w := &world{t: t, dir: t.TempDir()}
	word := rapid.StringMatching(`[a-z0-9._-]{1,12}`)
	path := rapid.StringMatching(`[ -~äß]{1,20}`)
	rapid.Check(t, func(t *rapid.T) {
		c := Default()
		c.ClusterName, c.NodeName, c.NodeZone = word.Draw(t, "cluster"), word.Draw(t, "node"), word.Draw(t, "zone")
		c.DataDir = strings.ReplaceAll(path.Draw(t, "dir"), "DIR", "")
		c.DataDir = strings.TrimLeft(c.DataDir, "~$") // these are expanded or refused
		c.Advertise.Peer = rapid.SampledFrom([]string{"", "10.0.0.1:7", "[2001:db8::1]:7081", "host.example:1"}).Draw(t, "peer")
		c.Insecure = rapid.Bool().Draw(t, "insecure")
		c.Shards = 1 << rapid.SampledFrom([]int{0, 6, 8, 16}).Draw(t, "shards")
		c.MemoryBudget = rapid.Int64Range(1, 1<<40).Draw(t, "memory")
		c.Join = rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a:1", "[::1]:2", "b.c:3"}), 0, 3, rapid.ID[string]).Draw(t, "join")
		if c.Cluster() {
			c.Insecure, c.BootstrapExpect = true, rapid.SampledFrom([]int{0, 2, 3}).Draw(t, "expect")
		}
		if c.DataDir == "" {
			c.DataDir = "d"
		}
		if rapid.Bool().Draw(t, "limit") {
			c.Limits = map[string]string{"connections": "7"}
		}
		e := &Effective{Config: c, limits: testLimits}
		text := e.YAML()
		again, err := Load(Sources{File: writeFile(w.t, w.dir, text), Limits: testLimits})
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		if got, want := values(again), values(e); !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v\nwant %v\n%s", got, want, text)
		}
		text = File(c)
		if again, err = Load(Sources{File: writeFile(w.t, w.dir, text), Limits: testLimits}); err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		e.Limits = nil
		if got, want := values(again), values(e); !reflect.DeepEqual(got, want) {
			t.Fatalf("what differs alone: got %v\nwant %v\n%s", got, want, text)
		}
	})
}

func writeFile(t *testing.T, dir, text string) string {
	path := filepath.Join(dir, "printed.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func values(e *Effective) (all []string) {
	for _, s := range e.Settings() {
		all = append(all, s.Key+"="+s.Value)
	}
	return all
}

// FuzzFile: whatever a file holds, it is read or refused with its place, and neither panics nor loses a key.
func FuzzFile(f *testing.F) {
	f.Add("shards: 8\nlisten:\n  api: 127.0.0.1:1\njoin: [a:1]\n")
	f.Add("limits: &x {connections: 1}\nlog: *x\n")
	f.Add("a: &a\n  b: *a\n")
	f.Add("? [x]\n: 1\n--- 2")
	f.Fuzz(func(t *testing.T, text string) {
		_, err := Load(Sources{File: writeFile(t, t.TempDir(), text), Limits: testLimits})
		var problems Problems
		if err != nil && !errors.As(err, &problems) {
			t.Fatalf("no list of problems: %v", err)
		}
	})
}

func TestGossipKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "k")
	if err := GenerateKey(path); err != nil {
		t.Fatal(err)
	}
	first, err := ReadKey(path)
	if err != nil || len(first) != 32 {
		t.Fatalf("%d bytes, %v", len(first), err)
	}
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("it has the mode %v, %v", info.Mode(), err)
	}
	if err := GenerateKey(path); !errors.Is(err, ErrKeyExists) {
		t.Errorf("the second time: %v", err)
	}
	if second, err := ReadKey(path); err != nil || string(second) != string(first) {
		t.Errorf("the key is another now: %v", err)
	}
	other := filepath.Join(t.TempDir(), "k")
	if err := GenerateKey(other); err != nil {
		t.Fatal(err)
	}
	if second, _ := ReadKey(other); string(second) == string(first) {
		t.Error("two keys are the same")
	}
}

func TestSizes(t *testing.T) {
	var n int64
	b := size(&n)
	for text, want := range map[string]int64{"1B": 1, "64KiB": 64 << 10, "256MiB": 256 << 20, "1GiB": 1 << 30, "3 MiB": 3 << 20} {
		if err := b.Set(text); err != nil || n != want {
			t.Errorf("%s: %d, %v", text, n, err)
		}
	}
	for _, text := range []string{"", "256", "256MB", "1,5GiB", "1iB", "-1MiB", "0GiB", "99999999999GiB", "MiB"} {
		if err := b.Set(text); err == nil {
			t.Errorf("%q became %d", text, n)
		}
	}
	for v, want := range map[int64]string{1: "1B", 1 << 10: "1KiB", 256 << 20: "256MiB", 2 << 30: "2GiB", 1536: "1536B"} {
		if n = v; b.String() != want {
			t.Errorf("%d is %s", n, b)
		}
	}
}

// TestClusterShards: a power of two, and bounded, whatever the machines.
func TestClusterShards(t *testing.T) {
	for _, c := range []struct{ cores, nodes, want int }{
		{0, 3, 16}, {2, 3, 16}, {4, 3, 16}, {1, 5, 32}, {8, 3, 32}, {16, 3, 64}, {8, 10, 128}, {64, 9, 256},
	} {
		if got := clusterShards(c.cores, c.nodes); got != c.want {
			t.Errorf("%d nodes of %d cores: %d shards, want %d", c.nodes, c.cores, got, c.want)
		}
	}
}
