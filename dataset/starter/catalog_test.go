package starter

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/dataset"
)

func TestCatalogColumnsShapeTheRanking(t *testing.T) {
	views := "time,user,product\n" + visits("u", 2, "ab", 1)
	keys := []string{"at_most:", "match:", "[string]", "replaces: true"}
	for catalog, want := range map[string]string{
		"id,price\na,1\nb,2\n":                                                    "replaces: true",
		"id,parent,category\na,,\nb,,\n":                                          "replaces: true",
		"id,item_group_id\na,7\nb,\n":                                             "at_most: replaces: true",
		"id,Category ID\na,1\nb,2\n":                                              "match: replaces: true",
		"id,added,delisted\na,2020-01-01,1\nb,,0\n":                               "replaces: true",
		"id,genres\na,Drama\nb,Drama|War\n":                                       "match: [string] replaces: true",
		`[{"id":"a","categories":["hats","sale"]}]`:                               "match: [string] replaces: true",
		`[{"id":"a","categories":[{"name":"` + strings.Repeat("x", 300) + `"}]}]`: "replaces: true",
	} {
		source := recommend(t, views, catalog)
		if !strings.Contains(source, `where: "has(product.catalog_delisted)`) {
			t.Errorf("%s: products without a row would be listed by\n%s", catalog, source)
		}
		for _, key := range keys {
			if strings.Contains(source, key) != strings.Contains(want, key) {
				t.Errorf("%s: %s is wrong in\n%s", catalog, key, source)
			}
		}
	}
}

func TestFeedsAreKeyedAsTheViewsAre(t *testing.T) {
	views := "time,user,product\n" + visits("u", 2, "ab", 1)
	const shopify = "Handle,Title,Vendor,Variant SKU,Variant Grams,Variant Inventory Qty,Variant Price\n"
	const woo = "ID,Type,SKU,In stock?,Regular price,Parent\n"
	const google = "id,item_group_id,availability,price\n"
	for catalog, want := range map[string]struct {
		key               string
		variants, filters bool
	}{
		shopify + "a,A,Mill,x,1,0,5\na,,,y,1,2,5\n":       {key: "Handle"},
		shopify + "x,A,Mill,a,1,0,5\nx,,,b,1,2,5\n":       {key: `"Variant SKU"`, variants: true},
		shopify + "x,A,Mill,y,1,0,5\nx,,,z,1,2,5\n":       {key: "Handle"},
		woo + "1,variable,a,1,,\n2,variation,x,1,5,a\n":   {key: "SKU", filters: true},
		woo + "1,variable,x,1,,\n2,variation,a,1,5,x\n":   {key: "SKU", variants: true},
		google + "a,x,in stock,5 USD\nb,x,preorder,5 USD": {key: "id", variants: true},
		google + "x,a,in stock,5 USD\ny,a,preorder,5 USD": {key: "item_group_id"},
	} {
		source := recommend(t, views, catalog)
		wantText(t, source, "from: [product, "+want.key+"]", "stock: double", "product.stock > 0",
			`price: {last: catalog.price, where: "`, `!partial"}`)
		if strings.Contains(source, "at_most:") != want.variants || strings.Contains(source, "catalog.variant_grams") ||
			strings.Contains(source, "not their variations") != want.filters {
			t.Errorf("%s:\n%s", catalog, source)
		}
	}
}

func TestUpdatesCanEndASale(t *testing.T) {
	views := "time,user,product\n" + visits("u", 2, "ab", 1)
	wantText(t, recommend(t, views, "id,price,sale,stock\na,5,4,1\nb,6,3,1\n"),
		"has(stock) && !has(price) && !has(sale)")
	wantText(t, recommend(t, views, "id,price,sale_price,stock,category\na,5,4,1,hats\nb,6,,1,hats\n"),
		`sale_price: {last: catalog.sale_price, where: "has(sale_price) || has(price) || !partial"}`,
		`price: {last: catalog.price, where: "has(price) || !partial"}`)
}

func TestGeneratedAppImportsTheCurrentPrice(t *testing.T) {
	for _, catalog := range []string{
		"id,link,availability,price,sale_price\na,x,in_stock,9 EUR,5 EUR\n",
		"ID,Type,Published,In stock?,Regular price,Sale price\na,simple,1,1,9,5\n",
	} {
		r := NewRecommender(Choices{})
		file := "time,user,product\n" + visits("u", 2, "ab", 1)
		views, err := r.Read(t.Context(), strings.NewReader(file), dataset.Options{})
		if err != nil {
			t.Fatal(err)
		}
		views.Close()
		rows, err := r.ReadCatalog(t.Context(), strings.NewReader(catalog), dataset.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for e, err := range rows.All() {
			if err != nil || !strings.Contains(e.JSON, `"price":5`) || r.Catalog.Map["price"] != "" {
				t.Errorf("got %s, %v with the columns %v", e.JSON, err, r.Catalog.Map)
			}
		}
		rows.Close()
	}
}
