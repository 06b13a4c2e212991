package rule

import (
	"net/netip"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
	"github.com/agnivade/levenshtein"
)

const ipv6Bits = 128

// subnet takes an address, a number of bits, and optionally another one for IPv6.
func subnet(args ...ref.Val) ref.Val {
	address, err := netip.ParseAddr(stringOf(args[0]))
	if err != nil {
		return errNull
	}
	address = address.Unmap()
	size := args[1].(types.Int)
	if address.Is6() {
		size = args[len(args)-1].(types.Int)
	}
	if size < 0 || size > types.Int(address.BitLen()) {
		return errNull
	}
	return types.String(netip.PrefixFrom(address, int(size)).Masked().String())
}

func (p *planner) checkSubnet(sizes []interpreter.InterpretableV2) {
	for _, arg := range sizes {
		if size, _ := constantOf(arg).(types.Int); size < 0 || size > ipv6Bits {
			p.refuse(arg.ID(), "a subnet cannot have %d bits; write 0 to 32 for IPv4, or up to 128 for IPv6", size)
		}
	}
}

func similarity(args ...ref.Val) ref.Val {
	a, b := stringOf(args[0]), stringOf(args[1])
	longest := max(1, utf8.RuneCountInString(a), utf8.RuneCountInString(b))
	return types.Double(longest-levenshtein.ComputeDistance(a, b)) / types.Double(longest)
}

// stringOf returns "" unless a value is a whole text.
func stringOf(v ref.Val) string {
	text, _ := v.(types.String)
	return string(text)
}
