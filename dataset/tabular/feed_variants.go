package tabular

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

// variantField is a field of merged products whose column has a value for each variant.
type variantField struct {
	*Column
	// A list takes the values of the variants in stock, or with ofAll those of all.
	list, ofAll bool
	// differsIn names the first product whose variants have more values than the field can take.
	differsIn string
}

// findVariantFields leaves out the prices, which are those of the cheapest variant, and other values that describe it.
func (f *feedReader) findVariantFields() (fields []*variantField) {
	if !f.merges() {
		return nil
	}
	for _, field := range f.view.fields {
		c := f.view.ColumnOf(field.Name)
		if c == nil || len(c.indexes) == 0 || field.Subject || f.view.IsComputed(c) {
			continue
		}
		isColumn := func(name string) bool { return f.has(name) && c.Is(f.columns[name]) }
		isShared := len(c.indexes) == 1 && slices.Contains(f.shared, c.indexes[0])
		if !isShared && (field.List || !slices.ContainsFunc(cheapestColumns, isColumn)) {
			isCode := slices.ContainsFunc(codeColumns, isColumn)
			fields = append(fields, &variantField{Column: c, list: field.List, ofAll: isCode})
		}
	}
	return fields
}

var (
	cheapestColumns = strings.Fields("price saleprice compareatprice title description link imagelink")
	codeColumns     = strings.Fields("sku id barcode gtin")
)

// collect adds the cells of a variant to its product.
func (f *feedReader) collect(p *product, r *Row, o offer) {
	if p.cells == nil {
		p.cells = make([][]string, len(f.variantFields))
	}
	for i, field := range f.variantFields {
		switch cell := r.cell(field.Column); {
		case r.MissingText(field.Column), slices.Contains(p.cells[i], cell):
		case field.list && !field.ofAll && o.stock == 0:
		case field.list || p.cells[i] == nil:
			p.cells[i] = append(p.cells[i], strings.Clone(cell))
		case field.differsIn == "":
			field.differsIn = p.name
		}
	}
}

// Variants returns the values for a list field, if a row of a feed stands for several variants.
func (r *Row) Variants(c *Column) (cells []string, ok bool) {
	f := r.table.feed
	switch {
	case f == nil:
		return nil, false
	case f.variant != "":
		return f.listedOptions(r, c)
	}
	i := slices.IndexFunc(f.variantFields, func(field *variantField) bool { return field.list && field.Column == c })
	if i < 0 || r.product == nil {
		return nil, false
	}
	cells = r.product.cells[i]
	if !utf8.ValidString(strings.Join(cells, " ")) {
		r.NeedOption(c, "or the value of another variant "+notUTF8)
	}
	return cells, true
}

var optionColumn = lazyregexp.MustCompile(`(?i)^attribute.?\d+.?value`)

// collectOptions notes which values of WooCommerce's attributes can be bought. A variation may number its attributes
// differently from its product, so the column does not matter.
func (f *feedReader) collectOptions(p *product, r *Row, o offer) {
	for _, c := range f.options {
		if p.inStock == nil {
			p.inStock = map[string]bool{}
		}
		value := strings.Clone(strings.ReplaceAll(r.cell(c), `\,`, ","))
		p.inStock[value] = p.inStock[value] || o.stock != 0
	}
}

// listedOptions splits an attribute such as "S, M, L", and leaves out the values whose variations are all sold out.
func (f *feedReader) listedOptions(r *Row, c *Column) (values []string, ok bool) {
	isList := func(field Field) bool { return field.List && field.Name == c.Field }
	if !slices.ContainsFunc(f.options, c.Is) || !slices.ContainsFunc(f.view.fields, isList) || r.MissingText(c) {
		return nil, false
	}
	p := cmp.Or(r.product, &product{})
	for _, value := range splitAtCommas(r.Text(c)) {
		inStock, known := p.inStock[strings.TrimSpace(value)]
		if inStock || !known {
			values = append(values, value)
		}
	}
	return values, true
}
