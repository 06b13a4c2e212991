package commands

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cli"
)

func (s *session) expect(line, stdin, want string) {
	s.t.Helper()
	if got := s.granary(line+" --target", stdin); !strings.Contains(got, want) {
		s.t.Errorf("granary %s: want %q in:\n%s", line, want, got)
	}
}

func TestSQLInput(t *testing.T) {
	s := &session{t: t, target: startFake(t).address, dir: t.TempDir()}
	for input, want := range map[string]string{
		"é":                `{"sql":"é"}`,
		"\ufeffé":          `{"sql":"é"}`,
		"\xff\xfe\xe9\x00": `{"sql":"é"}`,
		"\xe9":             "not UTF-8",

		strings.Repeat("x", 1<<20+1): "larger than 1 MiB",
	} {
		s.expect("sql -o json", input, want)
	}
	s.expect("sql endless --timeout 50ms", "", "error: query")
}

func TestExportLeavesOnlyCompleteFiles(t *testing.T) {
	s := &session{t: t, target: startFake(t).address, dir: t.TempDir()}
	content := func() (all string) {
		files, _ := os.ReadDir(s.dir)
		for _, f := range files {
			data, _ := os.ReadFile(filepath.Join(s.dir, f.Name()))
			all += f.Name() + ":" + string(data)
		}
		return all
	}
	s.expect("export broken --to DIR/a", "", "exit 1")
	s.expect("export types --to DIR/a", "", "wrote 3 rows and 7 columns")
	first := content()
	s.expect("export text --to DIR/a", "", "--force\nexit 1")
	s.expect("export broken --to DIR/a --force", "", "exit 1")
	if !strings.HasPrefix(first, "a:PAR1") || content() != first {
		t.Errorf("failed exports changed the directory from %q to %q", first, content())
	}
	if s.expect("export empty --to DIR/a --force -o json", "", `"rows": 0`); content() == first {
		t.Error("--force did not replace the file")
	}
}

func TestSQLPrompt(t *testing.T) {
	home, address := t.TempDir(), startFake(t).address
	signals, code := make(chan os.Signal), make(chan int, 1)
	var out, errs lockedBuffer
	in, keys := io.Pipe()
	defer keys.Close()
	start := func() {
		env := Environment{
			Args: []string{"sql", "--target", address}, In: in, Out: &out, Err: &errs, Signals: signals,
			Getenv: func(name string) string { return map[string]string{"HOME": home}[name] },
		}
		go func() { code <- runOn(t.Context(), cli.Screen{InTerminal: true}, env) }()
	}
	const up, ctrlC, ctrlD = "\x1b[A", "\x03", "\x04"

	start()
	fmt.Fprint(keys, ".mode json\rdiscarded\rtoo;"+ctrlC+"one\t';' -- comment;\r two;\r")
	out.await(t, `{"sql":"one ';' -- comment;\n two;"}`)
	fmt.Fprint(keys, "endless; skipped;\r")
	out.await(t, `{"n":1}`)
	for range 3 {
		signals <- syscall.SIGINT
	}
	errs.await(t, "interrupted")
	fmt.Fprint(keys, ctrlD)
	if got := wait(t, code); got != ExitDone {
		t.Fatalf("exit %d: %s", got, &errs)
	}

	start()
	fmt.Fprint(keys, "broken;\r"+up+up+up+"\r")
	out.await(t, "sql\none ';' two;\n")
	signals <- syscall.SIGTERM
	if got := wait(t, code); got != ExitFailed {
		t.Errorf("exit %d after SIGTERM", got)
	}
	if text := out.String(); strings.Contains(text, "discarded") || strings.Contains(text, "skipped") {
		t.Errorf("a canceled statement ran:\n%s", text)
	}
}
