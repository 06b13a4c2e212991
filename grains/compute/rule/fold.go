package rule

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

const foldFunction = "fold"

// foldable has the characters of one version of Unicode, whose case folding and normalization later versions keep.
// Others stay as they are, so that stored results do not depend on the tables of the Go release.
var foldable = rangetable.Assigned("15.0.0")

// ignorable has the invisible characters, and the marks that writers often omit. The marks of other scripts, such as
// Devanagari, Thai and Japanese, tell names apart.
var ignorable = &unicode.RangeTable{R16: []unicode.Range16{
	{0x00ad, 0x00ad, 1}, // soft hyphen
	{0x0300, 0x036f, 1}, // accents of Latin, Greek and Cyrillic
	{0x0591, 0x05bd, 1}, // Hebrew points
	{0x05bf, 0x05c1, 2},
	{0x05c2, 0x05c4, 2},
	{0x05c5, 0x05c7, 2},
	{0x061c, 0x061c, 1}, // Arabic letter mark
	{0x0640, 0x0640, 1}, // tatweel
	{0x064b, 0x0655, 1}, // Arabic vowels, madda and hamza
	{0x0670, 0x0670, 1},
	{0x1ab0, 0x1aff, 1}, // more accents
	{0x1dc0, 0x1dff, 1},
	{0x200b, 0x200f, 1}, // zero-width characters and direction marks
	{0x202a, 0x202e, 1},
	{0x2060, 0x206f, 1},
	{0xfe00, 0xfe0f, 1}, // variation selectors
	{0xfe20, 0xfe2f, 1}, // half marks
	{0xfeff, 0xfeff, 1}, // byte order mark
}, R32: []unicode.Range32{{0xe0100, 0xe01ef, 1}}, LatinOffset: 1}

// plainForms has the ASCII spellings of characters that Unicode does not decompose.
var plainForms = map[rune]string{
	'æ': "ae", 'ð': "d", 'ø': "o", 'þ': "th", 'đ': "d", 'ħ': "h", 'ı': "i", 'ł': "l", 'ŋ': "n", 'œ': "oe", 'ŧ': "t",
	'‘': "'", '’': "'", 'ʻ': "'", 'ʼ': "'", '‐': "-", '–': "-", '—': "-",
}

// fold returns a text in the form in which names are compared.
func fold(args ...ref.Val) ref.Val {
	text := stringOf(args[0])
	if isASCII(text) {
		return types.String(strings.ToLower(text))
	}
	var b strings.Builder
	for {
		end := strings.IndexFunc(text, func(r rune) bool { return !unicode.Is(foldable, r) })
		if end < 0 {
			return types.String(b.String() + foldKnown(text))
		}
		_, size := utf8.DecodeRuneInString(text[end:])
		b.WriteString(foldKnown(text[:end]))
		b.WriteString(text[end : end+size])
		text = text[end+size:]
	}
}

func foldKnown(text string) string {
	const breve = '\u0306'
	var b strings.Builder
	b.Grow(len(text))
	var previous rune
	for _, r := range cases.Fold().String(norm.NFKD.String(text)) {
		switch {
		case r == breve && previous == 'и': // й is a letter of its own
			b.WriteRune(r)
		case unicode.Is(ignorable, r):
		case plainForms[r] != "":
			b.WriteString(plainForms[r])
		case unicode.Is(unicode.Cherokee, r): // cases.Fold swaps its cases
			b.WriteRune(unicode.ToUpper(r))
		default:
			b.WriteRune(r)
		}
		previous = r
	}
	return norm.NFC.String(b.String())
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
}

// foldingPrice pays for the decomposed text, which may be 11 times as long as the argument.
func foldingPrice(args []ref.Val) int64 {
	const setupSteps, stepsPerByte = 64, 6
	text := stringOf(args[0])
	if isASCII(text) {
		return 0
	}
	size := int64(0)
	for i, r := range text {
		size += int64(decomposedBytes(r, text[i:]))
	}
	return setupSteps + building(size) + stepsPerByte*size
}

// decomposedBytes takes the first character of a text.
func decomposedBytes(r rune, text string) int {
	const syllableBytes = 9
	switch {
	case !unicode.Is(foldable, r):
		return utf8.UTFMax
	case r >= '가' && r <= '힣': // norm computes these instead of listing them
		return syllableBytes
	}
	return max(utf8.RuneLen(r), len(norm.NFKD.PropertiesString(text).Decomposition()))
}
