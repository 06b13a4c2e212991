package sql

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"
	"github.com/sqlc-dev/meyer/lexer"
	kind "github.com/sqlc-dev/meyer/token"
)

// FuzzLexerAgreesWithSQLite checks a statement's end and parameters. It also checks its tokens: with spaces between
// them and without comments, they must compile to the same program.
func FuzzLexerAgreesWithSQLite(f *testing.F) {
	for _, seed := range []string{
		"'a'';--' \"b\"\";\", 1 [c;'], 2 `d``;`; 3", "1 /* ; ' */ + -- ; \"\n2 /* ;", "x'0A'||X''->>'$', 1/*/;*/*2",
		"?, ?3, :a, @b::c, $d(';), :\u00e9", "1_000, 0x1F, .5e-3, 1.e+2, 1<<2>=3!=4<>5==6", "1\ufeff, \ufeff2 \va\u00a0b",
		"count(*) FILTER (WHERE 1) OVER w WINDOW w AS ()", "1a", "'open", "x'1'", "1 ! 2",
	} {
		f.Add(seed)
	}
	conn, err := sqlite3.Open(":memory:")
	if err != nil {
		f.Fatal(err)
	}
	defer conn.Close()
	f.Fuzz(func(t *testing.T, text string) {
		text, _, _ = strings.Cut("EXPLAIN SELECT "+text[:min(len(text), 200)], "\x00") // Prepare refuses a NUL
		var words, named []string
		end, illegal := len(text), false
		for _, token := range lexer.Lex(text) {
			if token.Kind == kind.SEMI {
				end = token.End
				break
			}
			word := token.Text(text)
			if token.Kind == kind.VARIABLE && word[0] != '?' {
				named = append(named, word)
			}
			words = append(words, word)
			illegal = illegal || token.Kind == kind.ILLEGAL
		}
		want, err := compiled(conn, text)
		if err != nil {
			// SQLite's parser gives the same error for a misplaced _ in a number.
			if strings.Contains(err.Error(), ": unrecognized token") && !illegal && !strings.Contains(text, "_") {
				t.Errorf("%q: the lexer accepts %q: %v", text, words, err)
			}
			return
		}
		slices.Sort(named)
		if illegal || want.tail != text[end:] || !slices.Equal(want.named, slices.Compact(named)) {
			t.Errorf("%q: the lexer has %q, but SQLite has %q before %q", text, words, want.named, want.tail)
		}
		if got, err := compiled(conn, strings.Join(words, " ")); err != nil || got.program != want.program {
			t.Errorf("%q compiles differently as %q: %v", text, words, err)
		}
	})
}

type explained struct {
	program, tail string
	named         []string
}

func compiled(conn *sqlite3.Conn, text string) (e explained, _ error) {
	stmt, tail, err := conn.Prepare(text)
	if err != nil {
		return e, err
	}
	defer stmt.Close()
	e.tail = tail
	for i := range stmt.BindCount() {
		if name := stmt.BindName(i + 1); name != "" && name[0] != '?' {
			e.named = append(e.named, name)
		}
	}
	slices.Sort(e.named)
	for stmt.Step() {
		e.program += fmt.Sprintln(stmt.ColumnText(1), stmt.ColumnInt(2), stmt.ColumnInt(3), stmt.ColumnText(5))
	}
	return e, stmt.Err()
}
