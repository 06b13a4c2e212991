package spec

import (
	"strings"
	"testing"
)

func TestTogetherNamesItsProblem(t *testing.T) {
	const file = `
app: shop
events:
  view: {fields: {visitor: string, item: string, price: double}}
  stock: {fields: {item: string}}
  order: {fields: {visitor: string, items: [string], sizes: [int]}}
  home: {fields: {visitor: string}}
rank: {home: {each: item, from: request}}
entities:
  item: {key: item, features: {also: {FEATURE}}}
  visitor: {key: visitor, features: {n: {count: view}}}
`
	for feature, want := range map[string]string{
		"together: view.item":                        "add for example by: visitor",
		"count: view, by: visitor":                   "by applies only to together",
		"together: view.item, by: visiter":           `did you mean "visitor"`,
		"together: view.item, by: ''":                "line 10",
		"together: view.item, by: [visitor]":         "line 10",
		"together: view.item, by: item":              "an entity other than item",
		"together: view.visitor, by: visitor":        "the key of item",
		"together: view.price, by: visitor":          "needs string or int",
		"together: stock.item, by: visitor":          "stock lacks the key of visitor",
		"together: home_shown.item, by: visitor":     "cannot pair shown items",
		"together: view.item, by: visitor, over: 1d": "takes no over",
		"together: view.item, by: visitor, n: 65":    "64",

		"count: view, damped: true":                            "damped applies only to together",
		"together: order.items, by: visitor":                   "needs a feature of an event that has its key",
		"together: order.items, by: visitor, damped: false":    "always damped",
		"together: order.sizes, by: visitor}, n: {count: view": "a list of keys of item",
	} {
		_, err := Parse(strings.Replace(file, "FEATURE", feature, 1))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", feature, err, want)
		}
	}
}
