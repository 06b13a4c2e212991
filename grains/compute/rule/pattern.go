package rule

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/granary-dev/granary/internal/excerpt"
)

// The size of a pattern is its number of instructions, plus the equivalent of the work of parsing it. A unit takes
// about 40 bytes.
const (
	// maxPatternSize applies to all the literal patterns of an expression.
	maxPatternSize = 100_000
	// maxPatternBytes admits every literal. Parsing is not linear in the length.
	maxPatternBytes = utf8.UTFMax * maxLength
	stepsPerUnit    = 32
	// maxPrefixBytes keeps the search for a prefix linear.
	maxPrefixBytes = 32
)

var errPatternSize = errors.New("the pattern is too large")

// pattern is a compiled regular expression.
type pattern struct {
	*syntax.Prog
	// prefix starts every match. An anchored pattern matches only at the start of the text.
	prefix   string
	anchored bool
}

// compilePattern asks reserve before each part of the work.
func compilePattern(source string, reserve func(size int) bool) (*pattern, error) {
	if len(source) > maxPatternBytes || !reserve(len(source)) || !reserve(classesSize(source)) {
		return nil, errPatternSize
	}
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if !reserve(programSize(tree)) {
		return nil, errPatternSize
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	prefix, _ := program.Prefix()
	return &pattern{Prog: program, prefix: prefix[:min(len(prefix), maxPrefixBytes)],
		anchored: program.StartCond()&syntax.EmptyBeginText != 0}, nil
}

var (
	ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)
	// rangeEnd matches the end of a range that may reach beyond ASCII.
	rangeEnd = regexp.MustCompile(`-(?:\\x\{([[:xdigit:]]+)\}|\\[x0-7]|([^\x00-\x7f]))`)
)

// classesSize covers the slow parts of parsing: copying a Unicode table, and folding the case of each rune in a range.
func classesSize(source string) int {
	const tableSize, runesPerUnit, maxEscapedRune, maxFoldedRune = 500, 4, 0o777, 0x1ffff
	size := tableSize * (strings.Count(source, `\p`) + strings.Count(source, `\P`))
	if !ignoresCase.MatchString(source) {
		return size
	}
	for _, end := range rangeEnd.FindAllStringSubmatch(source, -1) {
		last, _ := strconv.ParseUint(end[1], 16, 32)
		if end[2] != "" {
			last = uint64([]rune(end[2])[0])
		}
		size += int(min(max(last, maxEscapedRune), maxFoldedRune)) / runesPerUnit
	}
	return size
}

// programSize is about the number of instructions, which it counts without expanding the repetitions.
func programSize(tree *syntax.Regexp) int {
	size := 1
	if tree.Op == syntax.OpLiteral {
		size = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		size += programSize(sub)
	}
	if tree.Op == syntax.OpRepeat {
		size *= max(1, tree.Min, tree.Max)
	}
	return size
}

// matching returns the operator of matches. constant is nil if the pattern is computed.
func (p *planner) matching(id int64, constant ref.Val) operator {
	source, isLiteral := constant.(types.String)
	if !isLiteral {
		p.weight += UnknownWeight
		return matchComputed
	}
	compiled, err := compilePattern(string(source), func(size int) bool {
		p.patternSize += size
		return p.patternSize <= maxPatternSize
	})
	if err != nil {
		p.refuse(id, "%s", describePatternError(err))
		return func(run *evaluation, _ []ref.Val) ref.Val { return run.exceed() }
	}
	// Without an anchor, all the copies of a repeated part can be active at each byte.
	if !compiled.anchored && len(compiled.Inst)-len(source) > 2*stepsPerByte {
		p.warn(id, "the pattern repeats so much that a long text can exceed the limit of expressions, and the result is "+
			"then null; start it with ^, or write + for a large count")
	}
	return func(run *evaluation, args []ref.Val) ref.Val { return run.match(compiled, args[0]) }
}

func describePatternError(err error) string {
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		return fmt.Sprintf("invalid pattern: %s in %q; use the syntax of RE2", invalid.Code, excerpt.Of(invalid.Expr))
	}
	return fmt.Sprintf("the patterns of the expression expand to more than %d instructions; use smaller counts, or "+
		"test the length with size()", maxPatternSize)
}

func matchComputed(run *evaluation, args []ref.Val) ref.Val {
	source, isText := args[1].(types.String)
	if !isText {
		return errNull
	}
	compiled, err := compilePattern(string(source), func(size int) bool { return run.spend(stepsPerUnit * int64(size)) })
	switch {
	case errors.Is(err, errPatternSize):
		return run.exceed()
	case err != nil:
		return errNull
	}
	return run.match(compiled, args[0])
}

func (run *evaluation) match(p *pattern, subject ref.Val) ref.Val {
	text, isText := subject.(types.String)
	if !isText {
		return errNull
	}
	limit := run.available()
	matched, steps := p.match(string(text), limit)
	run.spent += steps
	if !matched && steps > limit {
		return run.exceed()
	}
	return types.Bool(matched)
}
