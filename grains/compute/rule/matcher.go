package rule

import (
	"regexp/syntax"
	"strings"
	"sync"
	"unicode/utf8"
)

// matcher runs a pattern as a Thompson NFA, and counts its steps. Package regexp cannot be stopped, and its worst case,
// the size of the pattern times that of the text, is far above the real cost of a list of words.
type matcher struct {
	*pattern
	steps, limit int64
	// visited has, for each instruction, the last round that reached it. Rounds go on from one match to the next.
	visited           []uint64
	round, firstRound uint64
	threads, next     []uint32
	stack             []uint32
	starts            [256]start
}

// start caches the threads that begin at a rune, so that the alternatives of a pattern are tried once for each letter.
// It serves only one match, whose steps must not depend on earlier ones.
type start struct {
	round   uint64
	rune    rune
	context syntax.EmptyOp
	threads []uint32
}

// endOfText is the rune before and after a text, as package syntax takes it.
const endOfText = -1

var matchers = sync.Pool{New: func() any { return &matcher{} }}

// match reports whether a text contains a match. It gives up once the steps are above the limit.
func (p *pattern) match(text string, limit int64) (matched bool, steps int64) {
	m := matchers.Get().(*matcher)
	defer matchers.Put(m)
	m.pattern, m.steps, m.limit, m.firstRound = p, 0, limit, m.round+1
	m.threads = m.threads[:0]
	if len(m.visited) < len(p.Inst) {
		m.visited = make([]uint64, len(p.Inst))
	}
	if p.anchored {
		m.threads = append(m.threads, uint32(p.Start))
	}
	matched = m.search(text)
	return matched, m.steps
}

func (m *matcher) search(text string) bool {
	const stepsPerRune = 2
	previous := rune(endOfText)
	for m.steps <= m.limit {
		if len(m.threads) == 0 && m.anchored {
			return false
		} else if len(m.threads) == 0 && m.prefix != "" {
			text = m.skipToPrefix(text)
		}
		r, width := utf8.DecodeRuneInString(text)
		if width == 0 {
			r = endOfText
		}
		context := syntax.EmptyOpContext(previous, r)
		m.steps += stepsPerRune
		m.next = m.next[:0]
		if !m.anchored && m.begin(r, context) || m.advance(m.threads, r, context) {
			return true
		} else if width == 0 {
			return false
		}
		m.threads, m.next = m.next, m.threads
		previous, text = r, text[width:]
	}
	return false
}

func (m *matcher) skipToPrefix(text string) string {
	const bytesPerStep = 4
	skipped := strings.Index(text, m.prefix)
	if skipped < 0 {
		skipped = len(text)
	}
	m.steps += int64(skipped / bytesPerStep)
	return text[skipped:]
}

// begin fills next with the threads that start at a rune. It reports whether the pattern matches just before it.
func (m *matcher) begin(r rune, context syntax.EmptyOp) bool {
	index := uint8(r)
	if context&syntax.EmptyWordBoundary != 0 {
		index ^= utf8.RuneSelf
	}
	s := &m.starts[index]
	if s.round >= m.firstRound && s.rune == r && s.context == context {
		m.next = append(m.next, s.threads...)
		return false
	}
	matched := m.advance([]uint32{uint32(m.Start)}, r, context)
	*s = start{m.round, r, context, append(s.threads[:0], m.next...)}
	return matched
}

// advance adds to next where some threads are after a rune. It reports whether one of them matches before the rune.
func (m *matcher) advance(threads []uint32, r rune, context syntax.EmptyOp) bool {
	m.round++
	m.stack = append(m.stack[:0], threads...)
	for len(m.stack) > 0 {
		pc := m.stack[len(m.stack)-1]
		m.stack = m.stack[:len(m.stack)-1]
		if m.visited[pc] == m.round {
			continue
		}
		m.visited[pc] = m.round
		m.steps++
		switch inst := &m.Inst[pc]; inst.Op {
		case syntax.InstMatch:
			return true
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			m.stack = append(m.stack, inst.Out, inst.Arg)
		case syntax.InstNop, syntax.InstCapture:
			m.stack = append(m.stack, inst.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&^context == 0 {
				m.stack = append(m.stack, inst.Out)
			}
		default:
			m.consume(inst, r)
		}
	}
	return false
}

func (m *matcher) consume(inst *syntax.Inst, r rune) {
	const largeClass, searchSteps = 16, 4
	foldsBeyondASCII := inst.Op == syntax.InstRune && len(inst.Rune) == 1 && inst.Rune[0] >= utf8.RuneSelf
	if foldsBeyondASCII || len(inst.Rune) > largeClass {
		m.steps += searchSteps
	}
	if inst.MatchRune(r) {
		m.next = append(m.next, inst.Out)
	}
}
