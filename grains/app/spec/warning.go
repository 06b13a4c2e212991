package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	maxWarnings    = 20
	maxListedLines = 8
)

// Warnings for a file without an edition. Each is a row of the table of editions in docs/reference/app-file.md.
const (
	editionText = "a text keeps the spaces around it, and an empty one counts as a value; add edition: 2 to trim texts"
	editionSum  = "a sum of no events is null, so a limit on it passes a key's first event; add edition: 2 to make it 0"
	editionTime = "a decision does not see stored events with a later time, so it can miss a burst from servers with " +
		"skewed clocks; add edition: 2 to count those up to 5 minutes ahead"
	editionDivision = "dividing two integers truncates, so 1 / 2 is 0; add edition: 2 for a real quotient"
)

func placeOf(n *yaml.Node, message string) Problem {
	return Problem{max(1, n.Line), max(1, n.Column), message}
}

func (p *parser) warn(n *yaml.Node, format string, args ...any) {
	p.warnings = append(p.warnings, placeOf(n, fmt.Sprintf(format, args...)))
}

// warnOfEdition takes a place where the editions differ.
func (p *parser) warnOfEdition(difference Problem) {
	if p.spec.Edition == 0 {
		difference.Message += ", or edition: 1 to keep this"
		p.warnings = append(p.warnings, difference)
	}
}

// checkTTL takes the node of an entity's ttl, which may be nil.
func (p *parser) checkTTL(entity *appv1.EntitySpec, ttl *yaml.Node) {
	if ttl == nil || len(entity.Features) == 0 {
		return
	}
	byWindow := func(a, b *appv1.Feature) int { return cmp.Compare(a.WindowMicros, b.WindowMicros) }
	longest := slices.MaxFunc(entity.Features, byWindow)
	if entity.TtlMicros < longest.WindowMicros {
		p.warn(ttl, "the ttl is shorter than the window of %s.%s, so a key that is idle for %s loses events that should "+
			"still count; raise it to %s", entity.Name, longest.Name, FormatMicros(entity.TtlMicros),
			FormatMicros(longest.WindowMicros))
	}
}

func byPlace(a, b Problem) int { return cmp.Or(a.Line-b.Line, a.Column-b.Column) }

// summarize returns each message once, at its first place and with the lines of the others.
func summarize(warnings []Problem) (summary []Problem) {
	slices.SortStableFunc(warnings, byPlace)
	lines := map[string][]int{}
	for _, w := range warnings {
		if lines[w.Message] == nil {
			summary = append(summary, w)
		}
		lines[w.Message] = append(lines[w.Message], w.Line)
	}
	for i, w := range summary {
		summary[i].Message += describeLines(slices.Compact(lines[w.Message])[1:])
	}
	if len(summary) > maxWarnings+1 {
		summary[maxWarnings].Message = fmt.Sprintf("%d more warnings start here", len(summary)-maxWarnings)
		summary = summary[:maxWarnings+1]
	}
	return summary
}

func describeLines(lines []int) string {
	var listed []string
	for _, line := range lines {
		listed = append(listed, strconv.Itoa(line))
	}
	text := excerpt.List(listed, maxListedLines)
	switch len(lines) {
	case 0:
		return ""
	case 1:
		return " (also on line " + text + ")"
	}
	return " (also on lines " + text + ")"
}
