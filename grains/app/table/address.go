package table

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
)

// mayBeAddress spares ordinary keys the errors that netip allocates. It also keeps a zone from swallowing a list.
func mayBeAddress(text string) bool {
	address, zone, _ := strings.Cut(text, "%")
	return strings.ContainsAny(address, ".:") && strings.Trim(address, "0123456789abcdefABCDEF.:/[]") == "" &&
		!strings.ContainsAny(zone, ", /")
}

func withoutBrackets(text string) string {
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		return text[1 : len(text)-1]
	}
	return text
}

// CanonicalKey returns the usual spelling of an address, and any other key as it is. Replays depend on its results.
func CanonicalKey(key string) string {
	if !strings.Contains(key, ":") || !mayBeAddress(key) { // IPv4 has one spelling
		return key
	}
	addr, err := netip.ParseAddr(withoutBrackets(key))
	if err != nil {
		return key
	}
	return addr.Unmap().WithZone("").String()
}

// parseSought reads an address or range as servers report it, which may be with brackets or a port.
func parseSought(text string) (_ netip.Prefix, ok bool) {
	text = withoutBrackets(strings.TrimSpace(text))
	switch {
	case len(text) > MaxKeyBytes || !mayBeAddress(text):
		return netip.Prefix{}, false
	case text[0] == '[' || strings.Count(text, ":") == 1:
		socket, err := netip.ParseAddrPort(text)
		addr := socket.Addr().Unmap()
		return netip.PrefixFrom(addr, addr.BitLen()), err == nil
	}
	return parseRange(text)
}

// IsAddress reports whether a list of addresses can be searched for a text.
func IsAddress(text string) bool {
	_, ok := parseSought(text)
	return ok
}

// sampledRows bounds the work of [Table.HoldsAddresses], which runs for most decisions.
const sampledRows = 9

// HoldsAddresses reports whether at least half of a built-in list's rows for an entity or field are addresses or
// ranges, so that a stray entry does not decide. It samples a longer list at even intervals.
func (t Table) HoldsAddresses(scope string) bool {
	first := t.edits().floor(scope) + 1
	rows := t.edits().floor(scope+"0") + 1 - first // "0" follows "/"
	samples, addresses := min(rows, sampledRows), 0
	for i := range samples {
		row, _ := t.edits().at(first + i*rows/samples)
		key := row.Key[len(scope):]
		if strings.HasPrefix(key, rangeMark) || IsAddress(key[1:]) {
			addresses++
		}
	}
	return addresses > 0 && 2*addresses >= samples
}

// Canonical returns the lists with every address in its usual spelling. Of several entries for an address, a block
// wins, and then the one that ends last.
func (b BuiltIn) Canonical() BuiltIn {
	var block, allow []Row
	var candidates []Entry
	for e := range b.Entries() {
		key := CanonicalKey(e.Key)
		if key == e.Key {
			continue
		}
		removal := Row{Key: scopedKey(e.Scope, e.Key)}
		block, allow = append(block, removal), append(allow, removal)
		e.Key = key
		candidates = append(candidates, e)
		if other, found := b.Get(e.Scope, key); found {
			candidates = append(candidates, other)
		}
	}
	if candidates == nil {
		return b
	}
	slices.SortFunc(candidates, byStrength) // the last row of a key wins
	for _, e := range candidates {
		key := scopedKey(e.Scope, e.Key)
		inBlock, inAllow := valuesUntil(e.Until), ""
		if !e.Blocked {
			inBlock, inAllow = inAllow, inBlock
		}
		block, allow = append(block, Row{key, inBlock}), append(allow, Row{key, inAllow})
	}
	b.Block, _ = b.Block.withRows(spec.BlockList, block)
	b.Allow, _ = b.Allow.withRows(spec.AllowList, allow)
	return b
}

func byStrength(a, b Entry) int {
	switch {
	case a.Blocked == b.Blocked:
		return CompareEnds(a.Until, b.Until)
	case a.Blocked:
		return 1
	}
	return -1
}
