package table

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxKeyBytes is the longest key of a row.
const MaxKeyBytes = 256

// ParseKey returns the stored form of a key as clients write it.
func ParseKey(s *appv1.ListSpec, text string) (string, error) {
	text = strings.TrimSpace(text)
	if s.Cidr {
		r, ok := parseRange(text)
		if !ok || !IsAddress(text) {
			return "", fmt.Errorf("%q is not an address or a range such as 203.0.113.0/24", excerpt.Of(text))
		}
		return rangeKey("", r, ""), nil
	}
	key := textKey(s, text)
	switch {
	case text == "":
		return "", errors.New("the key is empty")
	case max(len(text), len(key)) > MaxKeyBytes:
		return "", fmt.Errorf("the key %q has more than %d bytes", excerpt.Of(text), MaxKeyBytes)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl):
		return "", fmt.Errorf("the key %q must be UTF-8 without control characters", excerpt.Of(text))
	}
	return key, nil
}

// scopedKey returns the stored form of a key in a built-in list. A range keeps an unusual spelling, because the text
// may mean something else, such as an address and a port.
func scopedKey(scope, text string) string {
	if !strings.Contains(text, "/") {
		return scope + "/" + text
	}
	switch r, ok := parseRange(text); {
	case !ok:
		return scope + "/" + text
	case r.String() == text:
		return rangeKey(scope, r, "")
	default:
		return rangeKey(scope, r, text)
	}
}

// FormatKey reverses [ParseKey]. A key of a built-in list becomes NAME/KEY.
func FormatKey(key string) string {
	scope, r, text := splitRange(key)
	if !r.IsValid() {
		return key
	}
	if text == "" {
		text = r.String()
	}
	if scope == "" {
		return text
	}
	return scope + "/" + text
}

// SameKeys reports whether two declarations store a key in the same form.
func SameKeys(a, b *appv1.ListSpec) bool { return a.Cidr == b.Cidr && a.IgnoreCase == b.IgnoreCase }

func textKey(s *appv1.ListSpec, text string) string {
	if s.IgnoreCase {
		return strings.Map(foldCase, text)
	}
	return text
}

// foldCase also joins the letters that have two lower cases, such as the Greek sigma.
func foldCase(r rune) rune { return unicode.ToLower(unicode.ToUpper(r)) }
