package fraud

import (
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// notAComment matches a comment that is probably the rest of a value, as in STORE #12.
var notAComment = regexp.MustCompile(`^#([^\s#]|\s*\d+\s*$)`)

// warningsOf finds what is valid in a policy but probably never matches. key is the one that n is the value of.
func warningsOf(n *yaml.Node, key string) (warnings []string) {
	warn := func(text string) { warnings = append(warnings, fmt.Sprintf("line %d: %s", n.Line, text)) }
	if n.Kind == yaml.ScalarNode && n.Style == 0 && notAComment.MatchString(n.LineComment) &&
		(key == "" || key == "name") {
		warn(fmt.Sprintf("%.64q is a comment, so the value is %.64q; put both in quotes if they belong together",
			n.LineComment, n.Value))
	}
	if key == "when" {
		for _, text := range Warnings(n.Value) {
			warn(text)
		}
	}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			warnings = append(warnings, warningsOf(child, "")...)
		} else if i%2 == 1 {
			warnings = append(warnings, warningsOf(child, n.Content[i-1].Value)...)
		}
	}
	return warnings
}
