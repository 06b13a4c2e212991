package dataset

import (
	"os"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// readOrder returns the JSON of a file's only event, or the error.
func readOrder(t *testing.T, file string, skus map[string]string) string {
	t.Helper()
	parsed, err := spec.Parse(`{app: a, edition: 2, entities: {x: {key: item, features: {n: {count: e}}}},
  events: {e: {store: all,
    fields: {item: string, items: [string], lines: [{sku: {type: string, from: variant.sku}}]}}}}`)
	schema := &AppSchema{Warn: func(string) {}, SKUs: skus}
	if err != nil || schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e") != nil {
		t.Fatal(err)
	}
	set, err := schema.Read(t.Context(), strings.NewReader(file), Options{})
	if err != nil {
		return err.Error()
	}
	defer set.Close()
	for e := range set.All() {
		return e.JSON
	}
	return ""
}

func TestSKUsBecomeProducts(t *testing.T) {
	for _, c := range []struct{ feed, field, file, want string }{
		{oldShopify + shopifyRows, "items", "items\n001|cap-l|coat|gone\n", `{"items":["coat","cap","coat","gone"]}`},
		{newShopify + "a,A,,,,S,a-s,,,,ASK,,\n", "item", "item\na-s\n", `{"item":"a"}`},
		{wooCommerce, "items", `{"items":["tee-s",13,"tee","mug"]}`, `{"items":["1","1","1","3"]}`},
		{googleRSS, "lines.sku", `{"lines":[{"variant":{"sku":"a2"},"n":2},{"variant":7},null]}`,
			`{"lines":[{"variant":{"sku":"a"},"n":2},{"variant":7},null]}`},
		{"Product;SKU\na;x\nb;y\nc;y\n", "item", "item\nx\n", `{"item":"a"}`},
		{"Product;SKU\na;x\nb;y\nc;y\n", "item", "item\ny\n", `the SKU "y" has several products`},
		{"sku,product\nA\u0308,a\n\u00d6,o\n", "items", "items\n\u00c4|O\u0308\n", `{"items":["a","o"]}`},
		{"code,name\nx,a\n", "item", "item\nx\n", "the file gives no SKU a product"},
		{googleTSV, "lines", "item\nx\n", `--skus: unknown field with keys "lines"`},
	} {
		path := t.TempDir() + "/feed"
		if err := os.WriteFile(path, []byte(c.feed), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := readOrder(t, c.file, map[string]string{c.field: path}); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestLongColumnOfAnEventIsNamed(t *testing.T) {
	got := readOrder(t, "item,Gift Note\na,"+strings.Repeat("x", 90_000)+"\n", nil)
	if !strings.Contains(got, "pass --ignore 'Gift Note'") {
		t.Errorf("got %.200s", got)
	}
}

func TestCorrectedRejectIsTheOriginalEvent(t *testing.T) {
	got := readOrder(t, "rejected_line,rejected_column,rejected_reason,item,note\n7,item,bad,a,'@ada\n", nil)
	if got != `{"item":"a","note":"@ada"}` {
		t.Errorf("got %s", got)
	}
}
