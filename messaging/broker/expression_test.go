package broker

import (
	"strings"
	"testing"

	"cel.dev/cel-go/cel"

	"github.com/granary-dev/granary/cluster/routing/answer"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func TestArithmeticMixesNumbers(t *testing.T) {
	m := &pb.Message{Data: []byte(`{"price": 19.5, "qty": 10, "one": 1.0, "name": "a",
		"id": 9007199254740993, "hash": 18446744073709551615}`)}
	for expression, want := range map[string]string{
		"data.price * data.qty":           "195",
		"data.qty - data.price":           "-9.5",
		"data.qty * 2 * 0.25 + 1":         "6",
		"data.price * 2 == 39":            "true",
		"data.qty * 1.5 > 14":             "true",
		"data.price / 2":                  "9.75",
		"data.qty / 4":                    "2",
		"data.qty / 4.0":                  "2.5",
		"data.price % 2":                  "1.5",
		"size(data.name) + data.price":    "20.5",
		"data.id + 2":                     "9007199254740995",
		"data.id * data.one":              "9007199254740993",
		"data.id % 10.0":                  "3",
		"data.id + 0.5":                   "9.007199254740992e+15",
		"data.hash - 1":                   "18446744073709551614",
		"data.hash % 10":                  "5",
		"0.0 / 0.0 * data.price != 1.0":   "true",
		"data.name + 'b'":                 "ab",
		"duration('3s') - duration('1s')": "2s",
		"data.hash + 1":                   "integer overflow",
		"data.qty / 0":                    "division by zero",
		"data.name * 2":                   "cannot apply * to string and int",
		"data.none + 1":                   "no such key: none",
	} {
		program, err := compile("key", "string("+expression+")", cel.StringType)
		if err != nil {
			t.Fatal(expression, err)
		}
		got, err := evaluate[string](program, delivery{Message: m})
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", expression, got, want)
		}
	}
}

func TestDeepExpressionsAreRefused(t *testing.T) {
	for _, level := range [][2]string{{"[", "]"}, {"(", ")"}, {"{1:", "}"}, {"dyn(", ")"}, {"", "[0]"}, {"true?1:", ""}} {
		for depth, refused := range map[int]bool{10: false, 40: true, 240: true} {
			err := checkDepth("filter", strings.Repeat(level[0], depth)+"data"+strings.Repeat(level[1], depth))
			if refused != (err != nil) || refused && answer.Of(err).Reason != InvalidFilter {
				t.Errorf("%d levels of %s: %v", depth, level, err)
			}
		}
	}
	if err := checkDepth("filter", strings.Repeat("key == '((' || ", 100)+"true"); err != nil {
		t.Error(err)
	}
}
