//go:build unix && examples

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestExampleProtoc(t *testing.T) {
	newShell(t).run(`granary proto export proto
protoc -I proto --fatal_warnings -o all.binpb $(find proto -name '*.proto')`)
}

func TestExampleNode(t *testing.T) {
	followExample(newShell(t), "examples/node", "client.mjs", "credentials.mjs", "package.json", "package-lock.json")
}

func TestExamplePython(t *testing.T) {
	python, err := exec.LookPath(cmp.Or(os.Getenv("PYTHON"), "python3"))
	must(t, err)
	s := newShell(t)
	s.install("python3", fmt.Sprintf(`exec %q "$@"`, python))
	followExample(s, "examples/python", "client.py", "connection.py")
}

// followExample runs the commands of an example's README on a copy of its files, against a new node. It repeats the
// last one against a TLS cluster, with a client certificate and with a token.
func followExample(s *shell, dir string, files ...string) {
	for _, name := range files {
		text, err := os.ReadFile(filepath.Join("..", dir, name))
		must(s.t, err)
		must(s.t, os.WriteFile(filepath.Join(s.dir, name), text, 0o600))
	}
	readme := strings.TrimSpace(shellBlocks(s.t, dir+"/README.md"))
	last := readme[strings.LastIndex(readme, "\n")+1:]
	got := s.run("granary dev &\nuntil granary status; do sleep 1; done\n" + readme + "\n" + stopNodes + nodeFunctions + `
granary cert init certs
for n in 0 1 2; do launch $n --certs-dir certs; done
await 0 --certs-dir certs
token=$(granary auth key create example --role publish --role read --certs-dir certs)
GRANARY_CERTS_DIR=certs ` + last + `
GRANARY_CA_FILE=certs/ca.crt GRANARY_TOKEN=$token ` + last + "\n" + stopNodes)
	want := regexp.MustCompile(`published: seq 1\nasked: approved, score \d+\nreceived: seq 1, 1250 cents\n`)
	if len(want.FindAllString(got, -1)) != 3 {
		s.t.Errorf("output does not match %s three times", want)
	}
}
