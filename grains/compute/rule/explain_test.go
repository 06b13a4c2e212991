package rule

import (
	"strings"
	"testing"

	"cel.dev/cel-go/cel"
)

func TestFailuresShowTheDecidingValues(t *testing.T) {
	x := &Explainer{Definitions: map[string]string{"cheap": "item.price < 50 || item.stock > 99"}, Variables: []Variable{
		{Name: "item.price", Type: cel.DoubleType}, {Name: "item.stock", Type: cel.IntType},
		{Name: "item.tags", Type: cel.ListType(cel.StringType)}, {Name: "limit", Type: cel.IntType},
		{Name: "tag", Type: cel.StringType}, {Name: "absent", Type: cel.IntType}, {Name: "cheap", Type: cel.BoolType},
		TableVariable("lists.caps", []Variable{{Name: "most", Type: cel.IntType}}),
	}}
	caps := testTable{rows: map[string]map[string]any{"100": {"most": int64(7)}}}
	values := []any{900.0, int64(0), []any{"new", "sale"}, int64(100), "old\n", nil, false, caps}
	for condition, want := range map[string]string{
		"item.price > 100":                               "",
		"item.price <= 100":                              "item.price 900 > 100",
		"!has(limit) || item.price <= limit":             "item.price 900 > 100 (limit)",
		"item.stock > 0 && limit > 0 && !(limit == 100)": "item.stock 0 <= 0; limit 100 == 100",
		"item.price * 2 < limit + 1":                     "1800 (item.price * 2) >= 101 (limit + 1)",
		"tag in item.tags":                               `tag "old\n" not in ["new", "sale"] (item.tags)`,
		"item.tags.exists(t, t == tag)":                  `item.tags is ["new", "sale"] and tag is "old\n"`,
		"absent > limit || absent < 0":                   "absent has no value",
		"has(absent) || limit > 0 && item.stock > 0":     "absent has no value and item.stock 0 <= 0",
		"!has(limit)":                                    "limit is 100",
		"tag in lists.caps":                              `tag "old\n" not in lists.caps`,
		"limit < lists.caps[string(limit)].most":         "limit 100 >= 7 (lists.caps[string(limit)].most)",
		"cheap":                                          "item.price 900 >= 50 and item.stock 0 <= 99",
		"1 % item.stock == 1":                            "item.stock is 0 and 1 % item.stock == 1 has no value",
	} {
		var details []string
		for _, f := range x.Failures(condition, values) {
			details = append(details, f.Detail)
		}
		if got := strings.Join(details, "; "); got != want {
			t.Errorf("%s: got %s, want %s", condition, got, want)
		}
	}
}
