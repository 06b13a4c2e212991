package spelling

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/granary-dev/granary/internal/charset"
)

// invisible matches a comment, a tab in the indentation, and other characters that look like a space or like nothing.
var invisible = regexp.MustCompile(`(?m)(?:^|[ \t])#.*|^[ -]*(\t)[ \t]*[^\s#]|([^\PZ ]|\p{Cf}|[^\PC\t\r\n\p{Co}])`)

var invisibleNames = map[rune]string{
	'\t': "a tab", '\u00a0': "a no-break space", '\u202f': "a narrow no-break space", '\u200b': "a zero-width space",
	'\u3000': "a full-width space", '\ufeff': "a byte order mark", '\u00ad': "a soft hyphen",
}

// Invisible is a character that an editor does not show, and that YAML does not take for a space.
type Invisible struct {
	Line, Column int
	char         rune
}

// String names the character and the remedy.
func (c Invisible) String() string {
	name := invisibleNames[c.char]
	if name == "" {
		name = "an invisible character"
	}
	return fmt.Sprintf("%s (%U); delete it, or type spaces in its place", name, c.char)
}

// FindInvisible returns the last such character up to the line of an error, or else the first. It skips comments,
// and the tabs of JSON.
func FindInvisible(text string, errorLine int) (c Invisible, found bool) {
	if strings.HasPrefix(text, "{") {
		text = strings.ReplaceAll(text, "\t", " ")
	}
	for i, line := range strings.Split(charset.TrimMark(text), "\n") {
		if found && i >= errorLine {
			break
		}
		match := invisible.FindStringSubmatchIndex(line)
		if match == nil {
			continue
		}
		if at := max(match[2], match[4]); at >= 0 {
			char, _ := utf8.DecodeRuneInString(line[at:])
			c, found = Invisible{i + 1, 1 + utf8.RuneCountInString(line[:at]), char}, true
		}
	}
	return c, found
}

// WithInvisible adds the first such character to an error about a text. It accepts nil.
func WithInvisible(err error, text string) error {
	if err == nil {
		return nil
	}
	if c, found := FindInvisible(text, 0); found {
		return fmt.Errorf("%w; line %d has %v", err, c.Line, c)
	}
	return err
}
