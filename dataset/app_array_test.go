package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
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

func TestImportOfParquetLists(t *testing.T) {
	type item struct {
		Sku *string `parquet:"sku"`
		N   int     `parquet:"n"`
	}
	type row struct {
		Items []item   `parquet:"items,list"`
		Tags  []string `parquet:"tags"`
		K     string   `parquet:"k"`
	}
	var file strings.Builder
	err := parquet.Write(&file, []row{{[]item{{nil, 1}, {new("gift"), 2}}, []string{"x"}, "a"}, {K: "b"}})
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(readAppEvents(t, "items: [{sku: string, n: int}], tags: [string]", file.String(), tabular.Options{}))
	for _, want := range []string{
		`{"items":[{"n":1,"sku":null},{"n":2,"sku":"gift"}],"k":"a","tags":["x"]}`, `{"items":[],"k":"b","tags":[]}`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestDeclaringAListKeepsTheHashOfARow(t *testing.T) {
	for _, file := range []string{"k,tags\na,\"[1, 2]\"\n", `{"k":"a","tags":[1, 2]}`} {
		before, _ := readAppEvents(t, "other: [int]", file, tabular.Options{})
		after, err := readAppEvents(t, "tags: [int]", file, tabular.Options{})
		if err != nil || before[0].Content != after[0].Content {
			t.Errorf("%s: got %v and %v, %v", file, before, after, err)
		}
	}
}

func TestListOfStringsInACell(t *testing.T) {
	for cell, want := range map[string]string{
		"x":           `"tags":["x"]`,
		`"x, y | z|"`: `"tags":["x, y","z"]`,
		`"x,y"`:       "is not a JSON array",
		"[x|y":        "is not a JSON array",
	} {
		got := fmt.Sprint(readAppEvents(t, "tags: [string]", "k,tags\na,"+cell+"\n", tabular.Options{}))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", cell, got, want)
		}
	}
}
