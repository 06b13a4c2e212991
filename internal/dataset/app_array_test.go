package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/dataset/tabular"
)

func TestImportOfListFields(t *testing.T) {
	const fields = "items: [{n: int}], total: {type: int, value: size(items)}"
	for file, want := range map[string]string{
		`{"k":"a","items":[{"n":1}]}`:       `"items":[{"n":1}]`,
		"k,items\na,\"[{\"\"n\"\": 1}]\"\n": `"items":[{"n":1}]`,
		"k,items\na,b\n":                    "is not a JSON array",
		`{"k":"a","items":[{"n":"x"}]}`:     "element 0: n: want a 64-bit integer",
	} {
		got := fmt.Sprint(readAppEvents(t, fields, file, tabular.Options{}))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", file, got, want)
		}
	}
}
