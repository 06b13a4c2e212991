package starter

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
)

// maxCatalogFeatures bounds what a ranking reads and journals for each product.
const maxCatalogFeatures = 16

var (
	catalogFields = []tabular.Field{
		{Name: "product"},
		{Name: "stock", Computed: tabular.FeedStock, Aliases: strings.Fields("instock stocklevel stockquantity stockqty " +
			"unitsinstock quantityinstock inventory inventoryquantity variantinventoryqty onhand available availability")},
		{Name: "time", Aliases: strings.Fields("added addedat dateadded created createdat listedat")},
		{Name: "category", Computed: tabular.FeedCategories, Aliases: strings.Fields("categories categoryid categoryids " +
			"categoryname productcategory genre genres producttype department")},
		{Name: "parent", Computed: tabular.FeedGroup, Aliases: strings.Fields("parentid parentsku parentproduct " +
			"parentproductid parentasin itemgroupid styleid stylecode")},
	}
	saleWords     = strings.Fields("sale saleprice discount discounted promo special compare")
	categoryWords = strings.Fields("category brand genre genres type department")
)

type catalogPage struct {
	Fields   string
	Features []string
	// Timed says that a row tells when its product was added. As the event time, that would make updates look old.
	Timed bool
	// InStock is a condition, or empty.
	InStock string
	// InCategory is the condition that a product is in the request's category, or empty.
	InCategory string
	// Parent says that products are variants of others.
	Parent bool
	// Updated has the fields that an event may change without being a whole record.
	Updated []string
}

// Options ends the definition of a feature, so that an update does not clear it.
func (p *catalogPage) Options(feature string) string {
	switch {
	case feature == "parent" && p.Parent:
		return ", n: 1" // no row clears it, so a blocked product keeps its sizes
	case p.Updated == nil, feature == "stock" && len(p.Updated) == 1:
		return ""
	case !slices.Contains(p.Updated, feature):
		return `, where: "!partial"`
	case isSale(feature) && p.RegularPrice() != "":
		return `, where: "has(` + feature + `) || has(` + p.RegularPrice() + `) || !partial"`
	}
	return `, where: "has(` + feature + `) || !partial"`
}

// RegularPrice returns the price whose update without a sale price ends the sale, or "".
func (p *catalogPage) RegularPrice() string {
	i := slices.IndexFunc(p.Updated, func(field string) bool { return isPrice(field) && !isSale(field) })
	if i < 0 || !slices.ContainsFunc(p.Updated, isSale) {
		return ""
	}
	return p.Updated[i]
}

func isSale(field string) bool {
	return slices.ContainsFunc(tabular.Words(field), func(word string) bool { return slices.Contains(saleWords, word) })
}

func isPrice(field string) bool {
	return isSale(field) || slices.Contains(tabular.Words(field), "price")
}

// computedFields also sets Updated. Prices can be updated only if every row has another value that marks it as whole.
func (p *catalogPage) computedFields(d *Draft) (fields []string) {
	others := slices.DeleteFunc(slices.Clone(p.Features), func(name string) bool { return name == "stock" })
	if p.Timed {
		others = append(others, "time")
		fields = append(fields, `listed: {type: int, value: "int(time)"}`)
	}
	if p.InStock == "" || len(others) == 0 {
		return fields
	}
	p.Updated = []string{"stock"}
	hasUpdate := "has(stock)"
	marksWhole := func(name string) bool { return !isPrice(name) && d.byField(name).missing.rows == 0 }
	if slices.ContainsFunc(others, isPrice) && slices.ContainsFunc(others, marksWhole) {
		prices := slices.DeleteFunc(slices.Clone(others), func(name string) bool { return !isPrice(name) })
		p.Updated = append(p.Updated, prices...)
		hasUpdate = "(has(" + strings.Join(p.Updated, ") || has(") + "))"
		others = slices.DeleteFunc(others, isPrice)
	}
	partial := hasUpdate + " && !has(" + strings.Join(others, ") && !has(") + ")"
	return append(fields, fmt.Sprintf("partial: {type: bool, value: %q}", partial))
}

// Where returns the filter of the ranking. It also hides the products that have no row or an unknown stock.
func (p *catalogPage) Where() string {
	terms := []string{"has(product.catalog_delisted)"} // every whole record sets it
	if p.InStock != "" {
		terms = append(terms, "has(product.stock)", p.InStock)
	}
	if p.InCategory != "" {
		terms = append(terms, "(!has(category) || has(product.category) && "+p.InCategory+")")
	}
	return strings.Join(terms, " && ")
}

// ReadCatalog follows [Recommender.Read], and adds a file with one row for each product, or a shop's export.
func (r *Recommender) ReadCatalog(ctx context.Context, in io.ReaderAt, o dataset.Options,
) (*dataset.Set[dataset.AppEvent], error) {
	d := New(Choices{})
	d.App, d.Event = r.App, "catalog"
	hint := tabular.Field{Name: "title", Hint: true, Aliases: append([]string{r.product.Name, "id"}, productWords...)}
	o.Catalog = true
	t, err := d.examine(ctx, in, append(slices.Clone(catalogFields), hint), o.Options)
	if err != nil {
		return nil, err
	}
	key := d.assign("product", r.catalogKeyRank)
	if t.Feed != nil {
		t, err = r.examineFeed(ctx, in, t, d, &o.Options)
		if err != nil {
			return nil, err
		}
		key = d.byField("product")
	}
	if key == nil {
		return nil, fmt.Errorf("no column for product; found: %s; pass --map catalog:product=COLUMN", tabular.List(t.Header))
	} else if r.knownProducts(key) == 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the catalogue's %q seems to have none of the products in %q; "+
			"pass --map catalog:product=COLUMN", key.Name, r.product.Name))
	}
	r.Catalog, r.page.Catalog = d, &catalogPage{}
	for _, name := range []string{"user", "also", "users", "total", "age", "idle", "ctr", "listed", "partial",
		spec.Delisted, "catalog_delisted", "home_impressions", "users_" + r.page.Short, "users_" + r.page.Long} {
		d.names.add(name)
	}
	for _, c := range d.columns {
		if c.Field != "" {
			r.guess("the catalogue's "+c.Field, "--map catalog:"+c.Field+"=COLUMN", c)
		}
		if t.Feed != nil {
			r.addFeedColumn(t.Feed, c)
		} else {
			r.addCatalogColumn(c)
		}
	}
	if r.page.Catalog.InStock == "" {
		r.Warnings = append(r.Warnings, "sold-out products are listed, because the catalogue has no stock as a number or "+
			"as yes and no; pass --map catalog:stock=COLUMN, or add a where to the ranking")
	}
	d.assignPaths(t)
	if len(key.from) == 1 && !slices.Contains(t.Header, key.Field) { // an update may name the product as a click does
		key.from = append(key.from, key.Field)
	}
	r.page.Catalog.Fields = d.fieldList(r.page.Catalog.computedFields(d)...)
	return r.readEvents(ctx, in, t, o, d)
}

// knownProducts counts the sampled values of a column that are products of the first file.
func (r *Recommender) knownProducts(c *column) (n int) {
	for hash := range c.sampled {
		n += min(1, r.product.sampled[hash])
	}
	return n
}

// catalogKeyRank goes by the values first, because a catalogue often has both an id and an SKU.
func (r *Recommender) catalogKeyRank(c *column) float64 {
	byName := productRank(c)
	if tabular.Normalize(c.title) == tabular.Normalize(r.product.title) {
		byName = 3
	} else if byName == 0 && (c.namesCode() || c.typ == typeString && r.knownProducts(c) > 0) {
		byName = 0.5
	}
	return byName * float64(1+10*r.knownProducts(c))
}

func (r *Recommender) addCatalogColumn(c *column) {
	p := r.page.Catalog
	if c.Field == "" && !c.namesCode() && !c.fits(c.notNumber) && 2*c.notNumber < c.present.rows {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the catalogue's %q is taken as text, because not all its values are "+
			"numbers; fix them, or name them with --null", c.Name))
	}
	switch {
	case c.Field == "product":
		c.typ = typeString
	case c.present.rows == 0:
		r.leaveOut(c, "empty")
	case c.Field == "time":
		c.typ, p.Timed = typeTime, true
	case c.Field == "stock":
		p.addStock(c)
	case c.Field == "category" && !c.objects:
		p.addCategory(c)
	case c.Field == "parent" && !c.composite:
		c.typ, p.Parent = typeString, true
		p.Features = append(p.Features, c.Field)
	case c.composite, c.typ == typeTime, c.typ == typeString && (c.isProse() || c.unique() && !c.hasWord(categoryWords)):
		r.leaveOut(c, "not a number or a category")
	case len(p.Features) >= maxCatalogFeatures:
		r.leaveOut(c, "too many columns")
	default:
		c.Field = r.Catalog.names.add(identifier(c.title, "column"))
		c.typ = c.liveType()
		p.Features = append(p.Features, c.Field)
	}
}

func (p *catalogPage) addCategory(c *column) {
	p.Features = append(p.Features, c.Field)
	c.typ, p.InCategory = typeString, "product.category == category"
	if c.composite || c.piped {
		c.typ, p.InCategory = "[string]", "category in product.category"
	}
}

func (p *catalogPage) addStock(c *column) {
	p.Features = append(p.Features, c.Field)
	if c.fits(c.notNumber) {
		c.typ, p.InStock = typeDouble, "product.stock > 0"
	} else if c.fits(c.notBool) {
		c.typ, p.InStock = typeBool, "product.stock"
	}
}
