//go:build unix && examples

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

func TestExampleProtoc(t *testing.T) {
	newShell(t).run(`granary proto export proto
protoc -I proto --fatal_warnings -o all.binpb $(find proto -name '*.proto')`)
}

func TestExampleNode(t *testing.T) {
	followExample(newShell(t), "examples/node", "client.mjs", "package.json", "package-lock.json")
}

func TestExamplePython(t *testing.T) {
	python, err := exec.LookPath(cmp.Or(os.Getenv("PYTHON"), "python3"))
	must(t, err)
	s := newShell(t)
	s.install("python3", fmt.Sprintf(`exec %q "$@"`, python))
	followExample(s, "examples/python", "client.py")
}

// followExample runs the commands of an example's README on a copy of its files, against a new node.
func followExample(s *shell, dir string, files ...string) {
	for _, name := range files {
		text, err := os.ReadFile(filepath.Join("..", dir, name))
		must(s.t, err)
		must(s.t, os.WriteFile(filepath.Join(s.dir, name), text, 0o600))
	}
	got := s.run("granary dev &\nuntil granary status; do sleep 1; done\n" +
		shellBlocks(s.t, dir+"/README.md") + "kill $! && wait")
	want := regexp.MustCompile(`published: seq 1\nasked: approved, score \d+\nreceived: seq 1, 1250 cents\n`)
	if !want.MatchString(got) {
		s.t.Errorf("output does not match %s", want)
	}
}
