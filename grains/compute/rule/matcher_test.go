package rule

import (
	"math/rand/v2"
	"regexp"
	"testing"
)

func checkAgainstRegexp(t *testing.T, source, text string) {
	t.Helper()
	size := 0
	p, err := compilePattern(source, func(units int) bool {
		size += units
		return size <= maxPatternSize
	})
	if size > maxPatternSize || len(source) > maxPatternBytes {
		return
	}
	reference, referenceErr := regexp.Compile(source)
	if (err == nil) != (referenceErr == nil) {
		t.Fatalf("%q: got %v, want %v", source, err, referenceErr)
	} else if err != nil {
		return
	}
	if len(p.Inst) > 2*size+3 {
		t.Fatalf("%q has %d instructions, but the size %d", source, len(p.Inst), size)
	}
	got, steps := p.match(text, unaffordable)
	if got != reference.MatchString(text) {
		t.Fatalf("%q in %q: got %v", source, text, got)
	}
	if _, again := p.match(text, unaffordable); again != steps {
		t.Fatalf("%q in %q: %d steps, and then %d", source, text, steps, again)
	}
}

func TestMatcherAgreesWithRegexp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	join := func(most int, parts ...string) (text string) {
		for range random.IntN(most) {
			text += parts[random.IntN(len(parts))]
		}
		return text
	}
	for range 15_000 {
		source := join(8, "a", "b", "ab", "é", "k", " ", ".", "|", "*", "+", "?", "{2}", "{0,2}", "^", "$", `\b`, `\B`, `\n`,
			"(?i)", "(?m)", "(?s)", "[^a]", "(a|b)", "(a*)", "(^a|b$)", `\pL`, `\x{fffd}`, `[^\s\S]`)
		checkAgainstRegexp(t, source, join(10, "a", "a", "b", "A", "é", "É", "\u212a", "š", " ", "\n", "\xff"))
	}
}

func FuzzMatcher(f *testing.F) {
	f.Add(`(?i)\b(ab|é+)\b$`, "x AB")
	f.Add(`^[a-z]{1,3}@|foo.*\n`, "ada@ foo\n")
	f.Fuzz(checkAgainstRegexp)
}
