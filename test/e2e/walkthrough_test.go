package e2e

import (
	"bufio"
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/freeport"
	"github.com/granary-dev/granary/test/testkit"
)

// TestWalkThrough does in an empty folder what docs/reference/kinds.md says: each command of the page, in its order, and the files
// that the page links to, each in its section. It takes modules from where go gets them, so it runs only when asked for
// by the environment variable GRANARY_WALKTHROUGH.
func TestWalkThrough(t *testing.T) {
	if os.Getenv("GRANARY_WALKTHROUGH") == "" {
		t.Skip("GRANARY_WALKTHROUGH is not set")
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/reference/kinds.md")
	if err != nil {
		t.Fatal(err)
	}
	listen, err := freeport.Addresses(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	address := listen[0]

	w := &walk{t: t, dir: t.TempDir()}
	clone := regexp.MustCompile(`(?m)^    (go mod edit .* -replace github.com/granary-dev/granary=)\S+$`).
		FindSubmatch(page)
	if clone == nil {
		t.Fatal("the page does not say how to use a clone")
	}
	link := regexp.MustCompile(`\.\./examples/ownkind/([\w./-]+\.\w+)`)
	for line := range strings.Lines(string(page)) {
		for _, file := range link.FindAllStringSubmatch(line, -1) {
			w.copy(filepath.Join(root, "examples/ownkind"), file[1])
		}
		command, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "    ")
		switch {
		case !ok:
		case strings.HasPrefix(command, string(clone[1])):
			w.run(string(clone[1]) + root)
		case strings.HasPrefix(command, "mkdir ownkind"):
			w.run(command)
			w.dir = filepath.Join(w.dir, "ownkind")
		case strings.HasPrefix(command, "go run github.com/bufbuild/buf"): // the same version, without building it once more
			w.run("go tool -modfile=" + root + "/tools/buf.mod buf generate")
			w.same(filepath.Join(root, "examples/ownkind"), "parcel/v1/parcel.pb.go")
		case strings.HasPrefix(command, "./ownkind dev"):
			w.serve(command, address)
		case strings.HasPrefix(command, "./ownkind tail"):
			w.follow(command + " --target " + address)
		case strings.Contains(command, "./ownkind "):
			w.run(command + " --target " + address)
		default:
			w.run(command)
		}
	}
	w.same(filepath.Join(root, "examples/ownkind"), "parcel/testdata/story.txt")
	if !strings.Contains(w.said.String(), "1 published") || !strings.Contains(w.said.String(), `places[0]  + "lyon"`) {
		t.Errorf("the parcel was not scanned:\n%s", &w.said)
	}
	if !strings.Contains(w.said.String(), `Lost  {"depot":"oslo"}`) {
		t.Errorf("the parcel was not lost:\n%s", &w.said)
	}
}

// walk is a folder in which the commands of a page are run.
type walk struct {
	t    *testing.T
	dir  string
	said bytes.Buffer
}

func (w *walk) command(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = w.dir
	return cmd
}

// run runs a line of the page, which must succeed.
func (w *walk) run(line string) {
	w.t.Helper()
	out, err := w.command(line).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	w.said.Write(out)
}

// follow runs a line of the page that ends by Ctrl-C only, until it has shown something.
func (w *walk) follow(line string) {
	w.t.Helper()
	cmd := w.command("exec " + line)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		w.t.Fatal(err)
	}
	defer time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	first, err := bufio.NewReader(out).ReadString('\n')
	_ = cmd.Process.Signal(os.Interrupt)
	if waited := cmd.Wait(); err != nil || waited != nil {
		w.t.Fatalf("%s: %v, %v", line, err, waited)
	}
	w.said.WriteString(first)
}

// serve starts a node, waits until it listens, and stops it when the test ends.
func (w *walk) serve(line, address string) {
	w.t.Helper()
	var said bytes.Buffer
	cmd := w.command("exec " + line + " --listen " + address)
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		err := cmd.Process.Signal(syscall.SIGTERM)
		if waited := cmd.Wait(); err != nil || waited != nil {
			w.t.Errorf("%s: %v, %v\n%s", line, err, waited, &said)
		}
	})
	testkit.SucceedsSoon(w.t, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// copy takes a file that the page links to.
func (w *walk) copy(from, name string) {
	w.t.Helper()
	content, err := os.ReadFile(filepath.Join(from, name))
	if err == nil {
		err = os.MkdirAll(filepath.Dir(filepath.Join(w.dir, name)), 0o755)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(w.dir, name), content, 0o644)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// same holds a file that came of the commands against the example.
func (w *walk) same(with, name string) {
	w.t.Helper()
	got, err := os.ReadFile(filepath.Join(w.dir, name))
	want, wantErr := os.ReadFile(filepath.Join(with, name))
	if err != nil || wantErr != nil || !bytes.Equal(got, want) {
		w.t.Errorf("%s is not as in the example: %v, %v", name, err, wantErr)
	}
}
