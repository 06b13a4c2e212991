package spec

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/spelling"
)

const (
	maxProblems = 10
	// maxTokens bounds the time that compiling takes.
	maxTokens = 10_000
)

// Problem is a fault at a place in a file. Line and Column count from 1.
type Problem struct {
	Line, Column int
	Message      string
}

func (p Problem) String() string {
	return fmt.Sprintf("line %d, column %d: %s", p.Line, p.Column, p.Message)
}

// Problems is the error of [Parse]. It has the first few faults, in the order of the file.
type Problems []Problem

func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// reader reads YAML nodes and collects their problems. Its methods accept a nil node, which is an absent value.
type reader struct {
	lines    []string
	problems Problems
	tokens   int
	// notText is the last node that was no single value. Its empty text would cause a second problem.
	notText *yaml.Node
}

func (r *reader) fail(n *yaml.Node, format string, args ...any) {
	if n != r.notText {
		r.add(placeOf(n, fmt.Sprintf(format, args...)))
	}
}

func (r *reader) add(p Problem) {
	if len(r.problems) < maxProblems && !slices.Contains(r.problems, p) {
		r.problems = append(r.problems, p)
	}
}

func resolve(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n == nil || n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

type pair struct{ key, value *yaml.Node }

// pairs reads a mapping with at most limit entries.
func (r *reader) pairs(n *yaml.Node, what string, limit int) (pairs []pair) {
	if n = resolve(n); isNull(n) {
		return nil
	} else if n.Kind != yaml.MappingNode {
		r.fail(n, "%s must be a mapping, such as {name: value}", what)
		return nil
	} else if len(n.Content) > 2*limit {
		r.fail(n.Content[2*limit], "%s may have at most %d entries", what, limit)
		return nil
	}
	for p := range slices.Chunk(n.Content, 2) {
		key := resolve(p[0])
		if i := slices.IndexFunc(pairs, func(p pair) bool { return p.key.Value == key.Value }); i >= 0 {
			r.fail(key, "%q is already defined on line %d; rename or remove one", excerpt.Of(key.Value), pairs[i].key.Line)
		} else {
			pairs = append(pairs, pair{key, resolve(p[1])})
		}
	}
	return pairs
}

// testHookOptions lets a test compare the known keys with those of the JSON Schema.
var testHookOptions func(n *yaml.Node, known []string)

// options reads a mapping with known keys.
func (r *reader) options(n *yaml.Node, what string, known ...string) map[string]*yaml.Node {
	if testHookOptions != nil {
		testHookOptions(n, known)
	}
	const anyLength = 1000
	values := map[string]*yaml.Node{}
	for _, p := range r.pairs(n, what, anyLength) {
		switch {
		case !slices.Contains(known, p.key.Value) && isNull(p.value) && n.Style == yaml.FlowStyle:
			r.fail(p.key, "%s (a value with a comma needs quotes here)", spelling.Unknown("key", p.key.Value, known))
		case !slices.Contains(known, p.key.Value):
			r.fail(p.key, "%s", spelling.Unknown("key", p.key.Value, known))
		case isNull(p.value) && p.key.Value != ExpectResult: // a method can return null
			r.fail(p.key, "%s has no value; give it one, or remove it", p.key.Value)
		default:
			values[p.key.Value] = p.value
		}
	}
	return values
}

func (r *reader) text(n *yaml.Node, what string) string {
	if n == nil {
		return ""
	} else if n.Kind != yaml.ScalarNode {
		r.fail(n, "%s must be a single value; put it in quotes if it starts with a bracket", what)
		r.notText = n
	} else if n.Value == "" && n.Tag != "" && !strings.HasPrefix(n.Tag, "!!") || strings.HasPrefix(r.rest(n), "!") {
		r.fail(n, "YAML reads a leading ! as a tag; put %s in quotes", what)
	}
	return n.Value
}

// rest returns the node's line from its first character on.
func (r *reader) rest(n *yaml.Node) string {
	if n.Line < 1 || n.Line > len(r.lines) {
		return ""
	}
	column := 0
	for i := range r.lines[n.Line-1] {
		if column++; column == n.Column {
			return r.lines[n.Line-1][i:]
		}
	}
	return ""
}

// list reads a sequence, or a single value as a sequence of one.
func (r *reader) list(n *yaml.Node, what string, limit int) (items []*yaml.Node) {
	switch {
	case n == nil:
		return nil
	case n.Kind != yaml.SequenceNode:
		return []*yaml.Node{n}
	case len(n.Content) == 0 || len(n.Content) > limit:
		r.fail(n, "%s must have 1 to %d entries", what, limit)
		return nil
	}
	for _, item := range n.Content {
		items = append(items, resolve(item))
	}
	return items
}

var (
	appName   = lazyregexp.MustCompile(`^[a-z][a-z0-9_-]{0,63}$`)
	plainName = lazyregexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]{0,63}$`)
	fieldName = lazyregexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)
	notInName = lazyregexp.MustCompile(`[^A-Za-z0-9_]+`)
)

// ValidApp reports whether text can name an app.
func ValidApp(text string) bool { return appName.MatchString(text) }

// ValidName reports whether text can name an event.
func ValidName(text string) bool { return plainName.MatchString(text) }

// name checks a new name. SQL ignores case, so the name must differ from its siblings in more than that.
func (r *reader) name(n *yaml.Node, what string, pattern *lazyregexp.Regexp, siblings []string) string {
	name := n.Value
	if !pattern.MatchString(name) {
		advice := ""
		if fixed := notInName.ReplaceAllString(name, "_"); pattern.MatchString(fixed) {
			advice = fmt.Sprintf("; try %q", fixed)
		}
		r.fail(n, "%q cannot name %s: use up to 64 letters, digits and '_', starting with a letter%s",
			excerpt.Of(name), what, advice)
	}
	r.unique(n, name, siblings)
	return name
}

func (r *reader) unique(n *yaml.Node, name string, siblings []string) {
	if i := slices.IndexFunc(siblings, func(s string) bool { return strings.EqualFold(s, name) }); i >= 0 {
		r.fail(n, "the name %q is already taken by %q; choose another", excerpt.Of(name), siblings[i])
	}
}

// lookup returns the item that a name refers to, or nil after reporting it.
func lookup[T named](r *reader, n *yaml.Node, what, name string, items []T) T {
	if Index(items, name) < 0 {
		r.fail(n, "%s", spelling.Unknown(what, name, Names(items)))
	}
	return Find(items, name)
}

// duration returns microseconds.
func (r *reader) duration(n *yaml.Node, what string, low, high time.Duration) int64 {
	if n == nil {
		return 0
	}
	d, err := duration.Parse(r.text(n, what))
	if err != nil || d < low || d > high {
		r.fail(n, "%s must be a duration from %s to %s, such as 30s, 10m, 12h or 7d; got %q",
			what, duration.Format(low), duration.Format(high), excerpt.Of(n.Value))
	}
	return d.Microseconds()
}

func (r *reader) number(n *yaml.Node, what string, low, high float64, whole bool) float64 {
	if n == nil {
		return 0
	}
	x, err := strconv.ParseFloat(r.text(n, what), 64)
	if err == nil && x >= low && x <= high && (!whole || x == float64(int64(x))) {
		return x
	}
	kind := map[bool]string{false: "a number", true: "a whole number"}[whole]
	r.fail(n, "%s must be %s from %v to %v; got %q", what, kind, low, high, excerpt.Of(n.Value))
	return low
}

func (r *reader) flag(n *yaml.Node, what string) (value bool) {
	if n != nil && (n.Tag != "!!bool" || n.Decode(&value) != nil) {
		r.fail(n, "%s must be true or false; got %q", what, excerpt.Of(n.Value))
	}
	return value
}

// expression returns the text of an expression, or "" if the file has too many to compile quickly.
func (r *reader) expression(n *yaml.Node, what string) string {
	before := len(r.problems)
	text := r.text(n, what)
	if r.tokens += rule.CountTokens(text); r.tokens > maxTokens {
		r.fail(n, "the expressions have more than %d names, values and symbols in all; remove some", maxTokens)
	} else if text == "" && len(r.problems) == before {
		r.fail(n, "%s is empty", what)
	}
	if len(r.problems) > before || len(r.problems) == maxProblems {
		return ""
	}
	return text
}

// locate returns the place in the file of a fault inside an expression.
func (r *reader) locate(n *yaml.Node, f *rule.Fault) Problem {
	p := Problem{n.Line, n.Column, f.Message}
	line := strings.Split(n.Value+strings.Repeat("\n", f.Line), "\n")[f.Line-1]
	if n.Style == yaml.LiteralStyle && n.Line+f.Line <= len(r.lines) {
		p.Line += f.Line
		p.Column = max(0, strings.Index(r.lines[p.Line-1], line)) + f.Column
	} else if offset := strings.Index(r.rest(n), n.Value); offset >= 0 {
		p.Column += offset + f.Column - 1
	}
	return p
}
