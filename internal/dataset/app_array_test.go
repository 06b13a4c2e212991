package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/dataset/tabular"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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

func TestNullMarkerDoesNotBecomeAComputedKey(t *testing.T) {
	parsed, _ := spec.Parse(`app: a
events: {e: {fields: {n: int, email: string, k: {type: string, value: email.lowerAscii()}}}}
entities: {x: {key: k, features: {n: {count: e}}}}`)
	schema := &AppSchema{Warn: func(string) {}}
	err := schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e")
	if err == nil {
		_, err = schema.Read(t.Context(), strings.NewReader("n,email\n1,a@b\n2,N/A\n"), Options{})
	}
	if !strings.Contains(fmt.Sprint(err), "may mark a missing value") {
		t.Errorf("got %v", err)
	}
}
