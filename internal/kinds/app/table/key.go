package table

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/granary-dev/granary/internal/base/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxKeyBytes is the longest key of a row.
const MaxKeyBytes = 256

// ParseKey returns the stored form of a key as clients write it.
func ParseKey(s *appv1.ListSpec, text string) (string, error) {
	text = strings.TrimSpace(text)
	if s.Cidr {
		r, ok := parseRange(text)
		if !ok || len(text) > MaxKeyBytes {
			return "", fmt.Errorf("%q is not an address or a range such as 203.0.113.0/24", excerpt.Of(text))
		}
		return rangeKey(r), nil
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

// FormatKey reverses [ParseKey].
func FormatKey(s *appv1.ListSpec, key string) string {
	if s.Cidr {
		return rangeOf(key).String()
	}
	return key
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

// parseRange takes an address as a range of one, and an IPv4-mapped address as IPv4.
func parseRange(text string) (_ netip.Prefix, ok bool) {
	if !strings.Contains(text, "/") {
		addr, err := netip.ParseAddr(text)
		addr = addr.Unmap()
		return netip.PrefixFrom(addr, addr.BitLen()), err == nil
	}
	r, err := netip.ParsePrefix(text)
	r = r.Masked()
	if r.Addr().Is4In6() {
		r = netip.PrefixFrom(r.Addr().Unmap(), r.Bits()-96)
	}
	return r, err == nil
}

// rangeKey sorts a range before those within it. It has the family, the address in hexadecimal without its trailing
// zero bytes, and the prefix length: 203.0.113.0/24 is "4cb0071/18".
func rangeKey(r netip.Prefix) string {
	all := r.Addr().As16()
	family, addr := byte('6'), all[:]
	if r.Addr().Is4() {
		family, addr = '4', all[12:]
	}
	for len(addr) > 0 && addr[len(addr)-1] == 0 {
		addr = addr[:len(addr)-1]
	}
	key := append(make([]byte, 0, 36), family)
	key = append(hex.AppendEncode(key, addr), '/')
	return string(hex.AppendEncode(key, []byte{byte(r.Bits())}))
}

// rangeOf takes only a result of rangeKey.
func rangeOf(key string) netip.Prefix {
	var addr [16]byte
	var bits [1]byte
	_, _ = hex.Decode(addr[:], []byte(key[1:len(key)-3]))
	_, _ = hex.Decode(bits[:], []byte(key[len(key)-2:]))
	if key[0] == '4' {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte(addr[:4])), int(bits[0]))
	}
	return netip.PrefixFrom(netip.AddrFrom16(addr), int(bits[0]))
}
