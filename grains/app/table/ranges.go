package table

import (
	"encoding/hex"
	"net/netip"
	"strings"
)

const (
	// rangeMark tells the stored key of a range from that of a text, which has no control characters.
	rangeMark = "\x01"
	// afterSpellings sorts after whatever scopedKey appends to the key of a range.
	afterSpellings = "~"
)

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

// rangeKey sorts a range before those within it. After the scope and the mark, it has the family, the address in
// hexadecimal without its trailing zero bytes, and the prefix length: 203.0.113.0/24 is "4cb0071/18".
func rangeKey(scope string, r netip.Prefix, spelling string) string {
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
	return scope + rangeMark + string(hex.AppendEncode(key, []byte{byte(r.Bits())})) + spelling
}

// splitRange takes a stored key. The range is invalid for that of a text.
func splitRange(key string) (scope string, _ netip.Prefix, spelling string) {
	scope, key, ok := strings.Cut(key, rangeMark)
	if !ok {
		return "", netip.Prefix{}, ""
	}
	var all [16]byte
	var bits [1]byte
	digits, rest, _ := strings.Cut(key[1:], "/")
	_, _ = hex.Decode(all[:], []byte(digits))
	_, _ = hex.Decode(bits[:], []byte(rest[:2]))
	addr := netip.AddrFrom16(all)
	if key[0] == '4' {
		addr = netip.AddrFrom4([4]byte(all[:4]))
	}
	return scope, netip.PrefixFrom(addr, int(bits[0])), rest[2:]
}

// encloses reports whether a stored key is a range around another one.
func encloses(key, scope string, inner netip.Prefix) bool {
	outerScope, outer, _ := splitRange(key)
	return outerScope == scope && outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// smallestAround relies on the order of keys: a range around another one also contains every row between the two.
func (ps Parts) smallestAround(scope string, inner netip.Prefix, counts func(Row) bool) Row {
	if len(ps) == 0 {
		return Row{}
	}
	for i := ps.floor(rangeKey(scope, inner, afterSpellings)); i >= 0; {
		row, parent := ps.at(i)
		if encloses(row.Key, scope, inner) && counts(row) {
			return row
		}
		i = parent
	}
	return Row{}
}
