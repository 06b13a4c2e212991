package shell

import (
	"os/exec"
	"strings"
	"testing"
	"unicode"
)

func TestShellReadsWhatWasQuoted(t *testing.T) {
	for _, text := range []string{"", "ada", "it's $HOME", "é", "Family\u00a0tablet", "kiosk\u200b7", "a\tb\nc", "\xff",
		"TV \U0001f468\u200d\U0001f467", "-v 100%d \\n '\"`$(x)!\u00a01"} {
		quoted := Quote(text)
		got, err := exec.CommandContext(t.Context(), "sh", "-c", "printf '<%s>' "+quoted).Output()
		isPrintable := !strings.ContainsFunc(quoted, func(r rune) bool { return !unicode.IsPrint(r) })
		if err != nil || string(got) != "<"+text+">" || !isPrintable {
			t.Errorf("%q is quoted as %q, and read as %q, %v", text, quoted, got, err)
		}
	}
}
