package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestListProblems(t *testing.T) {
	const file = "app: a\nevents: {e: {fields: {k: string}}}\n" +
		"entities: {x: {key: k, features: {n: {count: e}}}}\nlists:\n  "
	for list, want := range map[string]string{
		"l: {type: cdir}":                      `line 5, column 13: unknown type "cdir"; did you mean "cidr"?`,
		"l:":                                   "the list has no type",
		"l: {type: cidr, ignore_case: true}":   "applies only to a list of type string",
		"l: {type: cidr, columns: {key: int}}": "already taken",
		"l: {type: cidr, columns: {c: float}}": `did you mean "double"?`,
		"block_list: {type: string}":           "already taken",
		"in: {type: string}":                   "keyword",
	} {
		if _, err := Parse(file + list); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", list, err, want)
		}
	}
}
