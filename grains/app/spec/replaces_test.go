package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

const catalogApp = `app: shop
edition: 2
events:
  catalog: {fields: {item: string, category: string, stock: int, tags: [string], sizes: [{eu: int}]}, replaces: true}
  home: {fields: {category: string, cart: [string]}}
entities:
  shelf: {key: category, features: {fresh: {last: catalog.item, n: 20}, newest: {last: catalog.item}}}
  item: {key: item, features: {stock: {last: catalog.stock}, more: {count: catalog}}}
rank: {home: {each: item, from: request, where: item.stock > 0}}`

func TestCatalogMessages(t *testing.T) {
	for want, edits := range map[string][]string{
		"[] <nil>":                            {},
		"shelf.fresh counts catalog rows":     {"request, where: item.stock > 0", "shelf.fresh"},
		"{current: item.FEATURE}":             {"request", "shelf.fresh", ", replaces: true", ""},
		"replaces adds the bool field":        {"stock: int", "stock: int, delisted: bool"},
		"home asks for a list":                {"home: {fields", "home: {replaces: true, fields"},
		"move catalog above sale":             {"events:", "events:\n  sale: {fields: {item: string}, replaces: true}"},
		"as in catalog.sizes.eu":              {"count: catalog", "last: catalog.sizes"},
		`member of sizes "us"`:                {"count: catalog", "last: catalog.sizes.us"},
		"have no members; write catalog.tags": {"count: catalog", "last: catalog.tags.x"},
		"has the type string, but sum needs":  {"count: catalog", "sum: catalog.tags"},
		"write home.cart":                     {"count: catalog", "top: home_shown.cart"},
	} {
		_, warnings, err := parse(strings.NewReplacer(edits...).Replace(catalogApp))
		if got := fmt.Sprint(warnings, err); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestDeclaredDelistingNamesTheCatalog(t *testing.T) {
	_, err := spec.Parse(strings.NewReplacer("events:", "events:\n  sale: {fields: {item: string}, replaces: true}",
		"more: {count: catalog}", "sale_delisted: {last: sale.delisted}").Replace(catalogApp))
	if err != nil {
		t.Error(err)
	}
}

func TestRankingRequiresAWholeRecord(t *testing.T) {
	const has = "has(item.catalog_delisted)"
	for where, want := range map[string]string{
		"":                                    has,
		", where: item.stock > 0 || true":     has + " && (item.stock > 0 || true)",
		", where: " + has + " || item == 'a'": has + ` || item == "a"`,
	} {
		s, err := spec.Parse(`{app: a, edition: 2, rank: {home: {each: item, from: request` + where + `}},
  events: {catalog: {fields: {item: string, stock: int, price: int}, replaces: true}, home: {fields: {id: string}}},
  entities: {item: {key: item, features: {stock: {last: catalog.stock},
    catalog_delisted: {last: catalog.delisted, where: has(price)}}}}}`)
		if err != nil || s.Rank[0].Where != want {
			t.Errorf("%s: got %v, %v", where, s.GetRank(), err)
		}
	}
}

func TestOnlyTheSubjectIsDelisted(t *testing.T) {
	const offer = "  offer: {key: [item, category], features: {a: {last: catalog.stock}, b: {last: catalog.tags}}}\n"
	for subject, entity := range map[string]string{"item": "", "offer": offer} {
		s, err := spec.Parse(strings.Replace(catalogApp, "rank:", entity+"rank:", 1))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range s.Entities {
			if has := spec.Index(e.Features, "catalog_delisted") >= 0; has != (e.Name == subject) {
				t.Errorf("with the subject %s, %s has the feature: %t", subject, e.Name, has)
			}
		}
	}
}
