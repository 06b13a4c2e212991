package fraud

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/granary-dev/granary/internal/charset"
)

const maxPolicyFile = 4 << 20

var (
	// bareNegation finds an unquoted "!" at the start of a condition, also after a comment or an anchor. YAML takes it
	// for a tag and may drop it silently.
	bareNegation = regexp.MustCompile(
		`(?m)^(?:[ \t-]*|(?:[^#\n]|\S#|"[^"\n]*")*[{\[,]\s*)["']?when["']?\s*:\s+(?:#.*\n\s*|&\S+\s+)*!`)
	jsonEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\[\\/]`)
	codeFence  = regexp.MustCompile("(?m)^```\\w*$")
	lineEnds   = strings.NewReplacer("\r\n", "\n", "\r", "\n")
)

// readPolicyText returns a policy file as UTF-8 that the YAML parser reads correctly, with the same line numbers.
func readPolicyText(r io.Reader) (string, error) {
	data, err := io.ReadAll(io.LimitReader(charset.Reader(r), maxPolicyFile+1))
	if err != nil {
		return "", err
	}
	if len(data) > maxPolicyFile {
		return "", fmt.Errorf("larger than %d MiB", maxPolicyFile>>20)
	}
	text := codeFence.ReplaceAllString(lineEnds.Replace(string(data)), "")
	if json.Valid([]byte(text)) {
		return jsonEscape.ReplaceAllStringFunc(text, yamlEscape), nil
	}
	if at := bareNegation.FindStringIndex(text); at != nil {
		line := 1 + strings.Count(text[:at[1]], "\n")
		return "", fmt.Errorf("line %d: put a condition that starts with ! in quotes", line)
	}
	return text, nil
}

// yamlEscape decodes the JSON escapes that the YAML parser lacks: \/ and surrogate pairs.
func yamlEscape(escape string) string {
	var char string
	if escape == `\\` || json.Unmarshal([]byte(`"`+escape+`"`), &char) != nil {
		return escape
	}
	return char
}

// withSyntaxHint names a likely cause that the parser's message leaves out.
func withSyntaxHint(err error, text string) error {
	for i, line := range strings.Split(text, "\n") {
		if strings.HasPrefix(strings.TrimLeft(line, " "), "//") {
			return fmt.Errorf("%w; start the comment on line %d with #", err, i+1)
		}
	}
	return err
}
