package sql

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/granary-dev/granary/cli"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestSplitStatements(t *testing.T) {
	for text, want := range map[string]string{
		"a; b ;; -- c":        `["a;" "b ;"] true`,
		"a 'it''s;' [;] `;`;": "[\"a 'it''s;' [;] `;`;\"] true",
		"/* ' */ a; b":        `["a;"] false`,
		"a;\u00a0 /* b */":    `["a;"] true`,
		"a $b(';) ;":          `["a $b(';) ;"] true`,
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
		render := func(f cli.Format, terminal bool) *bytes.Buffer {
			var out bytes.Buffer
			c := &sqlClient{App: &cli.App{Out: &out, Format: f, Screen: cli.Screen{OutTerminal: terminal}}, rawText: true}
			w := c.newRowWriter([]*sqlv1.Column{{Name: "a"}, {Name: text}})
			if w.row([]*sqlv1.Value{sqlText(text), {}}) != nil || w.flush() != nil {
				t.Fatalf("cannot write %s", f)
			}
			return &out
		}
		for _, f := range rowFormats {
			out := render(cli.Format(f), true).String()
			if strings.ContainsFunc(out, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }) {
				t.Errorf("%s has a control character: %q", f, out)
			}
		}
		var object map[string]string
		if err := json.NewDecoder(render(cli.FormatJSON, false)).Decode(&object); err != nil || object["a"] != text {
			t.Errorf("JSON reads back as %q: %v", object, err)
		}
		records, err := csv.NewReader(render(formatCSV, false)).ReadAll()
		if err != nil || !slices.Equal(records[1], []string{strings.ReplaceAll(text, "\r\n", "\n"), ""}) {
			t.Errorf("CSV reads back as %q: %v", records, err)
		}
	})
}
