package table

import (
	"iter"
	"net/netip"
	"slices"
	"strings"
)

// AllPrefixLengths stands in for the result of [PrefixLengths] where that is not known.
var AllPrefixLengths = func() (lengths []uint32) {
	for bits := range uint32(129) {
		lengths = append(lengths, bits)
	}
	return lengths
}()

// writtenRange takes only a text with a prefix length.
func writtenRange(text string) (_ netip.Prefix, ok bool) {
	if !strings.Contains(text, "/") {
		return netip.Prefix{}, false
	}
	return parseRange(text)
}

// CanonicalRange spells a range as [Covering] does. It returns any other text as it is.
func CanonicalRange(text string) string {
	if r, ok := writtenRange(text); ok {
		return r.String()
	}
	return text
}

// PrefixLengths returns those of the ranges among some texts, in ascending order.
func PrefixLengths(texts []string) (lengths []uint32) {
	for _, text := range texts {
		if r, ok := writtenRange(text); ok {
			lengths = withLength(lengths, r)
		}
	}
	return lengths
}

func withLength(lengths []uint32, r netip.Prefix) []uint32 {
	i, found := slices.BinarySearch(lengths, uint32(r.Bits()))
	if found {
		return lengths
	}
	return slices.Insert(lengths, i, uint32(r.Bits()))
}

// Covering yields a text and, if it is an address or a range, the ranges of some prefix lengths around it.
func Covering(text string, lengths []uint32) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !yield(text) || len(lengths) == 0 {
			return
		}
		inner, ok := parseRange(text)
		if !ok {
			return
		}
		for r := range around(inner, lengths) {
			if !yield(r.String()) {
				return
			}
		}
	}
}

// around yields the ranges of some prefix lengths that contain a range, from the smallest.
func around(inner netip.Prefix, lengths []uint32) iter.Seq[netip.Prefix] {
	return func(yield func(netip.Prefix) bool) {
		for _, bits := range slices.Backward(lengths) {
			if int(bits) <= inner.Bits() && !yield(netip.PrefixFrom(inner.Addr(), int(bits)).Masked()) {
				return
			}
		}
	}
}

func contains(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}
