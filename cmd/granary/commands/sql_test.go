package commands

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"unicode"
	"unicode/utf8"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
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

		strings.Repeat("x", maxStatementBytes+1): "larger than 1 MiB",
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
		a := &app{screen: screen{inTerminal: true}, Environment: Environment{
			Args: []string{"sql", "--target", address}, In: in, Out: &out, Err: &errs, Signals: signals,
			Getenv: func(name string) string { return map[string]string{"HOME": home}[name] },
		}}
		go func() { code <- a.run(t.Context()) }()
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

func TestSplitStatements(t *testing.T) {
	for text, want := range map[string]string{
		"a; b ;; -- c":        `["a;" "b ;"] true`,
		"a 'it''s;' [;] `;`;": "[\"a 'it''s;' [;] `;`;\"] true",
		"/* ' */ a; b":        `["a;"] false`,
		`a ";`:                `[] false`,
		"/*/;":                `[] false`,
	} {
		statements, complete := splitStatements(text)
		if got := fmt.Sprintf("%q %t", statements, complete); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// FuzzSQLText uses one text as prompt input, a parameter, a column name and a value.
func FuzzSQLText(f *testing.F) {
	for _, seed := range []string{"a -- b\n';' /* c */;", "a:int=1", "=\"\x1b[2J\u009b\u202e,\r"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseParameters([]string{text})
		if !utf8.ValidString(text) {
			return
		}
		statements, _ := splitStatements(text)
		for _, s := range statements {
			if again, _ := splitStatements(singleLine(s)); len(again) != 1 || len(dotWords(s)) == 0 {
				t.Errorf("%q is recalled as %q", s, again)
			}
		}
		render := func(f format, terminal bool) *bytes.Buffer {
			var out bytes.Buffer
			a := &app{Environment: Environment{Out: &out}, format: f, rawText: true, screen: screen{outTerminal: terminal}}
			w := a.newRowWriter([]*sqlv1.Column{{Name: "a"}, {Name: text}})
			if w.row([]*sqlv1.Value{sqlText(text), {}}) != nil || w.flush() != nil {
				t.Fatalf("cannot write %s", f)
			}
			return &out
		}
		for _, f := range rowFormats {
			out := render(format(f), true).String()
			if strings.ContainsFunc(out, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }) {
				t.Errorf("%s has a control character: %q", f, out)
			}
		}
		var object map[string]string
		if err := json.NewDecoder(render(formatJSON, false)).Decode(&object); err != nil || object["a"] != text {
			t.Errorf("JSON reads back as %q: %v", object, err)
		}
		records, err := csv.NewReader(render(formatCSV, false)).ReadAll()
		if err != nil || !slices.Equal(records[1], []string{strings.ReplaceAll(text, "\r\n", "\n"), ""}) {
			t.Errorf("CSV reads back as %q: %v", records, err)
		}
	})
}
