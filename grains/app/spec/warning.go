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

func placeOf(n *yaml.Node, message string) Problem {
	return Problem{max(1, n.Line), max(1, n.Column), message}
}

func (p *parser) warn(n *yaml.Node, format string, args ...any) {
	p.warnings = append(p.warnings, placeOf(n, fmt.Sprintf(format, args...)))
}

// checkTTL takes the node of an entity's ttl, which may be nil.
func (p *parser) checkTTL(entity *appv1.EntitySpec, ttl *yaml.Node) {
	if ttl == nil || len(entity.Features) == 0 {
		return
	}
	byWindow := func(a, b *appv1.Feature) int { return cmp.Compare(a.WindowMicros, b.WindowMicros) }
	longest := slices.MaxFunc(entity.Features, byWindow)
	if entity.TtlMicros < longest.WindowMicros {
		p.fail(ttl, "the ttl is shorter than the window of %s.%s, so a key that is idle for %s would lose events that "+
			"still count; raise it to %s, or shorten the window", entity.Name, longest.Name,
			FormatMicros(entity.TtlMicros), FormatMicros(longest.WindowMicros))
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
