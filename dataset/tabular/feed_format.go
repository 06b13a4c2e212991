package tabular

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

// feedFormat describes the export of one shop system. Columns go by their normalized names.
type feedFormat struct {
	name string
	// A file has the format if it has all columns of a signature. Each entry of synonyms has the names of one column.
	signatures, synonyms []string
	// These are as in [Feed].
	key, group string
	attributes []string
	// If a product has a row of its own, parent is its Type, and variant is that of its variants.
	parent, variant string
	// identity has the columns that say what a row is about, whatever the other rows say.
	identity []string
	// Any column of stock makes it computable. Without the first, it only says whether a product is published.
	stock []string
	// A variant takes the shared columns from its product. A product with a row of its own takes prices from a variant.
	shared, prices []string
	// status is the column that marks drafts, if the format has any.
	status string
	// The first column of categories may have several.
	categories      []string
	splitCategories func(string) []string
	describe        func(*feedReader, *Row) offer
}

var feedFormats = []*feedFormat{{
	name: "Shopify",
	signatures: []string{"handle variantprice", "handle variantinventoryqty", "urlhandle price",
		"urlhandle inventoryquantity"},
	synonyms: []string{"handle urlhandle", "description bodyhtml", "published publishedononlinestore", "sku variantsku",
		"price variantprice", "compareatprice variantcompareatprice", "inventoryquantity variantinventoryqty",
		"inventorytracker variantinventorytracker", "variantinventorypolicy continuesellingwhenoutofstock",
		"imagesrc productimageurl", "barcode barcodes variantbarcode variantbarcodes", "type customproducttype",
		"productcategory standardizedproducttype"},
	key:        "handle",
	group:      "handle",
	identity:   []string{"handle"},
	attributes: strings.Fields("price compare_at_price vendor"),
	stock:      strings.Fields("inventoryquantity inventorytracker"),
	shared: strings.Fields("title description vendor productcategory type tags published status giftcard imagesrc " +
		"option1name option2name option3name seotitle seodescription"),
	categories: strings.Fields("type productcategory"),
	status:     "Status",
	describe:   describeShopify,
}, {
	name:            "WooCommerce",
	signatures:      []string{"id type instock regularprice", "sku type instock regularprice"},
	synonyms:        []string{"price regularprice", "id sku", "brand brands"},
	key:             "id",
	parent:          "variable",
	variant:         "variation",
	identity:        strings.Fields("id sku type parent"),
	attributes:      strings.Fields("price brand"),
	stock:           []string{"instock"},
	shared:          strings.Fields("categories tags brands isfeatured visibilityincatalog"),
	prices:          strings.Fields("price saleprice"),
	categories:      []string{"categories"},
	splitCategories: splitAtCommas,
	status:          "Published",
	describe:        describeWooCommerce,
}, {
	name: GoogleMerchant,
	signatures: []string{"id availability link", "id availability imagelink", "id availability itemgroupid",
		"id availability title price"},
	synonyms:        []string{"quantity stock"},
	key:             "id",
	group:           "itemgroupid",
	identity:        strings.Fields("id itemgroupid"),
	attributes:      strings.Fields("price brand condition gender age_group"),
	stock:           []string{"availability"},
	categories:      strings.Fields("producttype googleproductcategory"),
	splitCategories: splitProductTypes,
	describe:        describeGoogle,
}}

// GoogleMerchant is the [Feed.Format] in which the column of groups is optional.
const GoogleMerchant = "Google Merchant"

var commaSeparated = lazyregexp.MustCompile(`(?:\\,|[^,])+`)

// splitAtCommas leaves a comma that follows a backslash in its value.
func splitAtCommas(text string) (values []string) {
	for _, value := range commaSeparated.FindAllString(text, -1) {
		values = append(values, strings.ReplaceAll(value, `\,`, ","))
	}
	return values
}

var productType = lazyregexp.MustCompile(`(?:, |[^,])+`)

// splitProductTypes leaves a comma before a space in its value, as in "Food, Beverages & Tobacco".
func splitProductTypes(text string) []string {
	return productType.FindAllString(text, maxFeedCategories)
}

// detectFeed returns the format of a header, or nil.
func (t *Table) detectFeed(header nameIndex) *feedFormat {
	if !t.options.Catalog {
		return nil
	}
	lacks := func(name string) bool { return header[1][name] == nil }
	matches := func(signature string) bool { return !slices.ContainsFunc(strings.Fields(signature), lacks) }
	for _, format := range feedFormats {
		if slices.ContainsFunc(format.signatures, matches) {
			return format
		}
	}
	return nil
}

// addSynonyms lets a column be found by each of its names that no other column has.
func (f *feedFormat) addSynonyms(header nameIndex) {
	for _, entry := range f.synonyms {
		names := strings.Fields(entry)
		i := slices.IndexFunc(names, func(name string) bool { return header[1][name] != nil })
		for _, name := range names {
			if i >= 0 && header[1][name] == nil {
				header[1][name] = header[1][names[i]]
			}
		}
	}
}

// atLeastOne returns the stock of something that can be bought whatever its quantity, which may be NaN.
func atLeastOne(quantity float64) float64 {
	if quantity > 1 {
		return quantity
	}
	return 1
}

// describeShopify reads a row of a product. The one with the title describes the product and its first variant.
func describeShopify(f *feedReader, r *Row) offer {
	o := offer{parent: f.text(r, "handle")}
	if o.parent == "" {
		r.Fail(f.columns["handle"], "is no handle")
	}
	if !f.has("title", "status", "published") {
		r.NeedOption(nil, "the file has only some columns of Shopify's export, so it does not say which products are "+
			"for sale; import the whole export, or a table with only the key and the stock of each item")
	}
	for _, name := range []string{"option1value", "sku", "price", "inventoryquantity"} {
		o.variant = o.variant || f.text(r, name) != ""
	}
	untracked := o.variant && f.has("inventorytracker") && f.text(r, "inventorytracker") == ""
	if f.text(r, "title") != "" || !f.has("title") {
		o.names = []string{o.parent}
	}
	o.variant = o.variant || f.text(r, "title") != "" || !f.has("title", "imagesrc")
	switch f.word(r, "status") {
	case "active":
	case "":
		status := cmp.Or(f.columns["status"], f.columns["published"]) // an old export has only the second
		if status != nil && f.text(r, "title") != "" && r.MissingText(status) {
			r.Fail(status, "is missing") // the product may be a draft
		}
	case "draft", "archived", "unlisted":
		o.hidden = true
	default:
		r.Fail(f.columns["status"], "is not active, draft, archived or unlisted")
	}
	if f.text(r, "published") != "" && !r.Bool(f.columns["published"]) {
		o.hidden = true
	}
	o.stock = max(0, f.number(r, "inventoryquantity"))
	if untracked || !f.has("inventoryquantity") || continuesSelling(f, r) {
		o.stock = atLeastOne(o.stock)
	}
	return o
}

func continuesSelling(f *feedReader, r *Row) bool {
	switch f.word(r, "variantinventorypolicy") {
	case "continue", "true":
		return true
	case "", "deny", "false":
	default:
		r.Fail(f.columns["variantinventorypolicy"], "is not deny or continue")
	}
	return false
}

// describeWooCommerce reads a product, or a variation whose Parent is the product's SKU or id:ID.
func describeWooCommerce(f *feedReader, r *Row) offer {
	o := offer{stock: stockOfWooCommerce(f, r), pooled: f.word(r, "stock") == "parent"}
	published, visibility := f.text(r, "published"), f.word(r, "visibilityincatalog")
	if published == "" && f.has("published") && !strings.Contains(f.word(r, "type"), "variation") {
		r.Fail(f.columns["published"], "is missing") // the product may be a draft
	}
	isDraft := published == "-1"
	o.hidden = isDraft || published != "" && !r.Bool(f.columns["published"]) ||
		visibility == "hidden" || visibility == "search"
	switch kind := f.word(r, "type"); {
	case strings.Contains(kind, "variation"):
		o.parent, o.variant = f.text(r, "parent"), true
	case strings.Contains(kind, "variable"):
		id, sku := f.text(r, "id"), f.text(r, "sku")
		o.names = slices.DeleteFunc([]string{"id:" + id, sku}, func(name string) bool { return name == "id:" || name == "" })
	}
	if o.hidden {
		o.stock = 0
	}
	return o
}

func stockOfWooCommerce(f *feedReader, r *Row) float64 {
	quantity := math.NaN()
	if f.word(r, "stock") != "parent" {
		quantity = max(0, f.number(r, "stock"))
	}
	backorders := f.word(r, "backordersallowed")
	switch word := f.word(r, "instock"); {
	case word == "":
		return quantity
	case word == "backorder", word == "onbackorder":
	case word == "outofstock", word != "instock" && !r.Bool(f.columns["instock"]):
		return 0
	case quantity == 0 && !slices.Contains([]string{"1", "notify", "yes", "true"}, backorders):
		return 0
	}
	return atLeastOne(quantity)
}

// describeGoogle reads a variant. One without a group is a product of its own.
func describeGoogle(f *feedReader, r *Row) offer {
	o := offer{parent: cmp.Or(f.text(r, "itemgroupid"), f.text(r, "id")), variant: true}
	if o.parent != "" {
		o.names = []string{o.parent}
	}
	switch f.word(r, "availability") {
	case "":
		o.stock = math.NaN()
	case "instock", "limitedavailability", "preorder", "backorder", "availablefororder", "buildtoorder", "true", "yes":
		o.stock = atLeastOne(f.number(r, "quantity"))
	case "outofstock", "discontinued", "false", "no":
	default:
		if !IsNumber(f.text(r, "availability")) {
			r.Fail(f.columns["availability"], "is not in_stock, out_of_stock, preorder or backorder")
		}
		o.stock = max(0, f.number(r, "availability"))
	}
	return o
}
