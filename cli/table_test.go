package cli

import (
	"errors"
	"strings"
	"testing"
)

func TestTableAlignsWideCharacters(t *testing.T) {
	var out strings.Builder
	table := (&App{Out: &out}).NewTable("CITY", ">N")
	if err := errors.Join(table.Row("東京都", "1"), table.Row("Malmo\u0308", Count(1200)), table.Flush()); err != nil {
		t.Fatal(err)
	}
	const want = "CITY        N\n東京都      1\nMalmo\u0308   1,200\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
