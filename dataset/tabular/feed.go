package tabular

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The columns that are computed from a feed.
const (
	// FeedStock is 0 for a product that cannot be bought, and at least 1 for any other. FeedSellable says which.
	FeedStock    = "sellable stock"
	FeedSellable = "sellable"
	// FeedCategory is the first category. FeedCategories is a JSON array of all, with their ancestors.
	FeedCategory   = "main category"
	FeedCategories = "all categories"
	// FeedHidden is true for a product that the shop does not show, and otherwise empty.
	FeedHidden = "is hidden"
	// FeedGroup is the same for all variants of a product.
	FeedGroup = "product group"
	// FeedSalePrice is the sale price while the sale is on. FeedPrice is the same, or else the regular price.
	FeedSalePrice = "current sale price"
	FeedPrice     = "current price"
)

// feedKey is the name under which an index has the usual key of a feed. No header has it, because cells are trimmed.
const feedKey = " key"

// Feed describes the product export of a shop system.
type Feed struct {
	Format string
	// Key is the column that usually identifies an item, and Group the one by which variants can be merged, if any.
	Key, Group string
	// Attributes are names of the columns that are worth ranking by.
	Attributes []string
	// If products have rows beside those of their variants, these conditions select either.
	IsProduct, IsVariant string
	// Warnings returns, once the rows have been read, the ways in which the items may be wrong.
	Warnings func() []string
	// Merged counts, once the rows have been read, those that became part of another.
	Merged int
}

// feedReader presents a feed as a table with one complete row for each item.
type feedReader struct {
	*feedFormat
	raw, view *Table
	// columns has the raw columns by their normalized names and synonyms.
	columns  map[string]*Column
	computed []string
	// shared has the indexes of the cells that a variant takes from its product.
	shared []int
	// options has the columns of WooCommerce's attributes.
	options       []*Column
	variantFields []*variantField
	// products is filled by the first read. A product may have several names.
	products map[string]*product
	// hasParents says that a row, valid or not, has the Type of a product with variants.
	hasParents bool
	// linked and unlinked count the variants with and without a valid product.
	linked, unlinked int
	// now decides which sales are on.
	now time.Time
}

// offer is what one row says about itself.
type offer struct {
	// names has those of the product that the row describes, and parent that of the product of which it is a variant.
	names  []string
	parent string
	// variant is false for a row with only a picture, or with only a product.
	variant bool
	// stock is NaN if it is unknown.
	stock  float64
	hidden bool
	prices prices
	// pooled says that a variant sells from the stock of its product.
	pooled bool
	// malformed says that the cells may not be in their columns.
	malformed bool
}

// product sums up the rows of a product.
type product struct {
	name   string
	shared []string
	hidden bool
	stock  float64
	// pool is the stock in its own row. hasPool says that stock includes it.
	pool    float64
	hasPool bool
	// best is the cheapest variant in stock, or else the cheapest. Its line is 0 if there is no variant.
	best variant
	// cells has the different values of each variantField. inStock says which values of options can be bought.
	cells   [][]string
	inStock map[string]bool
}

type variant struct {
	line    int
	inStock bool
	price   float64
	prices  prices
	// cells has those of feedFormat.prices.
	cells []priceCell
}

// asFeed returns a view of the table if it is a feed, and otherwise the table itself.
func (t *Table) asFeed() *Table {
	format := t.detectFeed(t.names)
	if format == nil || t.paths != nil {
		return t
	}
	view := *t
	f := &feedReader{feedFormat: format, raw: t, view: &view, columns: map[string]*Column{}, now: time.Now()}
	format.addSynonyms(t.names)
	for name, found := range t.names[1] {
		f.columns[name] = t.column(found[0])
	}
	for i, name := range t.usable {
		isShared := func(shared string) bool { return slices.Contains(t.names[1][shared], i) }
		if slices.ContainsFunc(format.shared, isShared) || strings.Contains(name, "product.metafields.") {
			f.shared = append(f.shared, i)
		}
		if optionColumn.MatchString(name) {
			f.options = append(f.options, t.column(i))
		}
	}
	f.chooseComputed()
	view.Header, view.usable = slices.Concat(t.Header, f.computed), slices.Concat(t.usable, f.computed)
	view.feed, view.computed, view.read = f, len(f.computed), f.read
	view.names = indexNames(view.usable)
	format.addSynonyms(view.names)
	view.names[0][feedKey] = f.columns[format.key].indexes
	view.Feed = &Feed{Format: format.name, Key: f.columns[format.key].Name, Attributes: format.attributes}
	if format.variant != "" {
		view.Feed.IsProduct, view.Feed.IsVariant = "Type!~"+format.variant, "Type~"+format.variant
	}
	if group := f.columns[format.group]; group != nil {
		view.Feed.Group = group.Name
	}
	view.Feed.Warnings = f.warnings
	return &view
}

func (f *feedReader) chooseComputed() {
	if f.has(f.stock...) {
		f.computed = append(f.computed, FeedStock, FeedSellable)
	}
	if f.has(f.categories...) && !f.has("category") {
		f.computed = append(f.computed, FeedCategory, FeedCategories)
	}
	if f.status != "" && !f.has("delisted") {
		f.computed = append(f.computed, FeedHidden)
	}
	// Categories mark whole records. Without a column of groups, each of those is its own.
	if f.has(f.group, "parent") || f.name == GoogleMerchant && f.has(f.categories...) {
		f.computed = append(f.computed, FeedGroup)
	}
	if f.has("saleprice") {
		f.computed = append(f.computed, FeedPrice, FeedSalePrice)
	}
}

// IsComputed reports whether a column is one of those that are added to a feed.
func (t *Table) IsComputed(c *Column) bool {
	return len(c.indexes) == 1 && c.indexes[0] >= len(t.Header)-t.computed
}

// has reports whether the file has any of the columns.
func (f *feedReader) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return f.columns[name] != nil })
}

// text returns a cell, or "" if it or its column is missing.
func (f *feedReader) text(r *Row, name string) string {
	if !f.has(name) || r.MissingText(f.columns[name]) {
		return ""
	}
	return r.Name(f.columns[name])
}

// word returns a cell without its case and punctuation.
func (f *feedReader) word(r *Row, name string) string { return Normalize(f.text(r, name)) }

// number returns NaN for a missing value.
func (f *feedReader) number(r *Row, name string) float64 {
	if !f.has(name) || r.Missing(f.columns[name]) {
		return math.NaN()
	}
	n, _ := strconv.ParseFloat(r.Number(f.columns[name]), 64) // an overflow fails with the field that takes it
	return n
}

// offers makes one pass over the file. The offer of a bad row adds nothing to a product.
func (f *feedReader) offers(yield func(*Row, offer) bool) error {
	return f.raw.read(func(r *Row) bool {
		o := offer{malformed: true}
		if r.Err == nil {
			f.unescape(r)
			o = f.describe(f, r)
			o.prices = f.pricesOf(r)
		}
		for _, name := range []string{"price", "saleprice"} {
			if o.variant && f.has(name) && !r.Missing(f.columns[name]) && !IsNumber(f.text(r, name)) {
				r.Fail(f.columns[name], "is not a number") // a merge would hide it
			}
		}
		if r.Err != nil {
			o = offer{parent: o.parent, malformed: o.malformed}
		}
		return yield(r, o)
	})
}

// unescape removes the apostrophe with which an export keeps a spreadsheet from interpreting a number.
func (f *feedReader) unescape(r *Row) {
	for i, cell := range r.Cells {
		rest, found := strings.CutPrefix(cell, "'")
		if found && isDigits(strings.TrimPrefix(rest, "-")) {
			r.Cells[i] = rest
		}
	}
}

// summarize reads the products and then their variants, because a file may have its rows in any order.
func (f *feedReader) summarize() error {
	f.variantFields = f.findVariantFields()
	products := map[string]*product{}
	err := f.offers(func(r *Row, o offer) bool {
		if f.parent != "" && strings.Contains(f.word(r, "type"), f.parent) {
			f.hasParents = true
		}
		if len(o.names) == 0 || products[o.names[0]] != nil {
			return true
		}
		p := &product{name: strings.Clone(o.names[0]), hidden: o.hidden, stock: math.NaN(), pool: o.stock}
		for _, i := range f.shared {
			p.shared = append(p.shared, strings.Clone(r.cell(f.raw.column(i))))
		}
		for _, name := range o.names {
			products[strings.Clone(name)] = p
		}
		return true
	})
	if err != nil {
		return err
	}
	err = f.offers(func(r *Row, o offer) bool {
		switch p := products[o.parent]; {
		case !o.variant:
		case p == nil:
			f.unlinked++
		default:
			f.linked++
			f.addVariant(p, r, o)
		}
		return true
	})
	if err == nil {
		f.products = products
	}
	return err
}

// stockOf returns the stock of a variant.
func (p *product) stockOf(o offer) float64 {
	if o.pooled && o.stock > 0 && !math.IsNaN(p.pool) {
		return p.pool
	}
	return o.stock
}

func (f *feedReader) addVariant(p *product, r *Row, o offer) {
	o.stock = p.stockOf(o)
	f.collect(p, r, o)
	f.collectOptions(p, r, o)
	if math.IsNaN(p.stock) {
		p.stock = o.stock
	} else if o.stock > 0 && (!o.pooled || !p.hasPool) {
		p.stock += o.stock
	}
	p.hasPool = p.hasPool || o.pooled && o.stock > 0
	v := variant{line: r.Line, inStock: o.stock > 0, price: math.Inf(1), prices: o.prices}
	if price, ok := NumberOf(o.prices.selling.text); ok {
		v.price = price
	}
	if p.best.line != 0 && !v.isBetter(p.best) {
		return
	}
	for _, name := range f.prices {
		v.cells = append(v.cells, f.priceCell(r, name))
	}
	p.best = v
}

func (v variant) isBetter(other variant) bool {
	if v.inStock != other.inStock {
		return v.inStock
	}
	return v.price < other.price
}

// merges reports whether the items are products, and not their variants.
func (f *feedReader) merges() bool {
	i := slices.IndexFunc(f.view.fields, func(field Field) bool { return field.Subject })
	return i >= 0 && f.has(f.group) && f.view.ColumnOf(f.view.fields[i].Name).Is(f.columns[f.group])
}

func (f *feedReader) read(yield func(*Row) bool) error {
	if f.products == nil {
		err := f.summarize()
		if err != nil {
			return err
		}
	}
	merges, merged, out := f.merges(), 0, f.view.newTypedRow()
	err := f.offers(func(r *Row, o offer) bool {
		if o.malformed {
			return yield(&Row{table: f.view, Line: r.Line, Cells: r.Cells, Err: r.Err})
		}
		out.reset(r.Line)
		copy(out.Cells[:len(f.raw.Header)], r.Cells)
		copy(out.typed[:len(f.raw.Header)], r.typed)
		out.Err = r.Err
		if out.Err == nil && !f.complete(out, o, merges) {
			merged++
			return true
		}
		if out.Err != nil && f.isExcluded(*out, o) {
			out.Err = nil // the caller's filter drops it
		}
		return yield(out)
	})
	f.view.Unterminated = f.raw.Unterminated
	f.view.Feed.Merged = max(f.view.Feed.Merged, merged) // a pass may end early
	return err
}

// complete fills in what the other rows of its product say about a row. It returns false if the row is no item.
func (f *feedReader) complete(r *Row, o offer, merges bool) bool {
	p, group := f.products[o.parent], o.parent
	switch {
	case o.parent == "" && len(o.names) > 0:
		p = f.products[o.names[0]]
		f.summarizeIn(r, &o, p)
	case p == nil && o.variant && f.needsParents():
		r.Fail(f.columns["parent"], "names no valid product of the file") // it may be a draft
	case o.parent == "":
	case !o.variant:
		return false
	case p == nil && f.variant == "":
		r.Fail(f.columns[f.group], "has no valid row with a title")
	case p == nil: // an export may select only variants
	case merges && r.Line != p.best.line:
		return false
	case merges:
		o.stock, r.product = p.stock, p
		r.Cells[f.columns[f.group].indexes[0]] = p.name
	}
	if p != nil {
		group, o.stock, o.hidden = p.name, p.stockOf(o), o.hidden || p.hidden
		for n, i := range f.shared {
			r.Cells[i] = p.shared[n]
		}
	}
	if o.hidden {
		o.stock = 0
	}
	f.compute(r, o, group)
	return true
}

// summarizeIn gives the row of a product the stock and the prices of its variants.
func (f *feedReader) summarizeIn(r *Row, o *offer, p *product) {
	if p == nil || p.best.line == 0 {
		return
	}
	o.stock, o.prices, r.product = p.stock, p.best.prices, p
	for n, name := range f.prices {
		if c := f.columns[name]; c != nil {
			r.Cells[c.indexes[0]], r.typed[c.indexes[0]] = p.best.cells[n].text, p.best.cells[n].typed
		}
	}
}

func (f *feedReader) compute(r *Row, o offer, group string) {
	stock := o.stock
	main, all := f.categoriesOf(r)
	for n, name := range f.computed {
		i := len(f.raw.Header) + n
		switch {
		case name == FeedGroup:
			r.Cells[i] = group
		case name == FeedPrice:
			r.Cells[i], r.typed[i] = o.prices.selling.text, o.prices.selling.typed
		case name == FeedSalePrice:
			r.Cells[i], r.typed[i] = o.prices.sale.text, o.prices.sale.typed
		case name == FeedHidden && o.hidden:
			r.Cells[i] = "true"
		case name == FeedCategory:
			r.Cells[i] = main
		case name == FeedCategories && all != nil:
			r.Cells[i] = "[" + strings.Join(all, ",") + "]"
		case name == FeedStock && !math.IsNaN(stock):
			r.Cells[i], r.typed[i] = strconv.FormatFloat(stock, 'f', -1, 64), true
		case name == FeedSellable && !math.IsNaN(stock):
			r.Cells[i] = strconv.FormatBool(stock > 0)
		}
	}
}

// maxFeedCategories bounds the categories of a product, each of which repeats the names of its ancestors.
const maxFeedCategories = 64

// categoriesOf returns all categories as JSON strings.
func (f *feedReader) categoriesOf(r *Row) (main string, all []string) {
	for i, name := range f.categories {
		paths := []string{f.text(r, name)}
		if i == 0 && f.splitCategories != nil {
			paths = f.splitCategories(paths[0])
		}
		for _, text := range paths {
			path := ""
			for step := range strings.SplitSeq(text, ">") {
				step = strings.TrimSpace(step)
				if step == "" || len(all) == maxFeedCategories {
					break
				}
				path = strings.TrimPrefix(path+" > "+step, " > ")
				if quoted := JSONString(path); !slices.Contains(all, quoted) {
					all = append(all, quoted)
				}
			}
			main = cmp.Or(main, path)
		}
	}
	return main, all
}
