//go:build unix

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var fencedBlock = regexp.MustCompile("(?ms)^```(\\w*) ?(\\S*)\n(.*?)^```$")

// shellBlocks returns the script that a reader of a Markdown page runs, given the page's path in the repository. It
// runs the sh blocks. A block with a file name after its language is saved as that file, or edits it if it is a diff.
func shellBlocks(t *testing.T, page string) (script string) {
	text, err := os.ReadFile(filepath.Join("../..", page))
	must(t, err)
	for _, block := range fencedBlock.FindAllStringSubmatch(string(text), -1) {
		switch language, file, body := block[1], block[2], block[3]; {
		case language == "sh":
			script += body
		case language == "diff" && file != "":
			script += editScript(file, body)
		case file != "":
			script += fmt.Sprintf("printf %%s %s >%s\n", shellQuote(body), file)
		}
	}
	if script == "" {
		t.Fatalf("%s has no sh blocks", page)
	}
	return script
}

// editScript fails if the file lacks the diff's context.
func editScript(file, diff string) string {
	var before, after string
	for line := range strings.Lines(diff) {
		if line[0] != '+' {
			before += line[1:]
		}
		if line[0] != '-' {
			after += line[1:]
		}
	}
	return fmt.Sprintf(`text=$(<%s)$'\n' before=%s after=%s
[[ $text == *"$before"* ]] || exit 1
printf %%s "${text/"$before"/"$after"}" >%[1]s
`, file, shellQuote(before), shellQuote(after))
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
