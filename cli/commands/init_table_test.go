package commands

import (
	"archive/zip"
	"io"
	"strings"
	"testing"
)

func TestInitNamesTheTableThatItChose(t *testing.T) {
	var file strings.Builder
	archive := zip.NewWriter(&file)
	for name, text := range map[string]string{"notes.txt": "Amounts are in euros", "pay.csv": "card,amount\na,1\na,2\n"} {
		member, _ := archive.Create(name)
		_, _ = io.WriteString(member, text)
	}
	archive.Close()
	s := &session{t: t, target: "unused:1", dir: t.TempDir()}
	got := s.granary("app init --from - --entity card", file.String())
	if !strings.Contains(got, `the table: "pay.csv", not "notes.txt"`) {
		t.Error(got)
	}
}
