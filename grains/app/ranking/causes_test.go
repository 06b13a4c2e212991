package ranking

import (
	"strings"
	"testing"
)

func TestPreviewNamesTheCauses(t *testing.T) {
	const limited = `where: "item.price != 4 && (!has(most) || item.price <= most) && item != 'typo'"`
	for _, c := range []struct{ keys, key, want string }{
		{limited, "4", "item.price != 4: item.price 4 == 4"},
		{limited, "50", "!has(most) || item.price <= most: item.price 50 > 20 (most)"},
		{limited, "unknown", ""},
		{limited, "typo", `item != "typo": item "typo" == "typo"`},
		{limited, "31", `cart: "31" is in cart; !has(most) || item.price <= most: item.price 31 > 20 (most)`},
		{"product: item.parent", "32", `cart: "31" of the same product is in cart`},
		{"product: item.parent", "45", `cart: its product "15" is in cart`},
		{"at_most: {item.parent: 1, item.price: 1}", "1", `item.parent: 1: item.parent "0" has reached its limit of 1`},
	} {
		s := newPagedShop(t, "most: int", c.keys)
		_, missing := s.request("1", `"limit":1,"most":20,"cart":["31","15"]`).Preview(s.store, []string{c.key})
		var got []string
		for _, cause := range missing[0].Causes {
			got = append(got, cause.Clause+": "+cause.Detail)
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: got %v, want %s", c.key, missing[0], c.want)
		}
	}
}
