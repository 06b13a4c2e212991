package tabular

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// Products has the key of each SKU's product, or "" for a SKU of several products.
type Products map[string]string

// Of returns the product of a SKU. Two systems may encode its accents differently.
func (p Products) Of(sku string) (product string, known bool) {
	product, known = p[norm.NFC.String(sku)]
	return product, known
}

func (p Products) add(sku, product string) {
	sku = norm.NFC.String(sku)
	switch earlier, known := p[sku]; {
	case sku == "" || product == "":
	case !known:
		p[strings.Clone(sku)] = strings.Clone(product)
	case earlier != product:
		p[sku] = ""
	}
}

// ReadProducts reads a shop's export, or a table with the columns sku and product.
func ReadProducts(ctx context.Context, path, encoding string) (Products, error) {
	file, err := OpenFile(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	fields := []Field{{Name: "sku", Optional: true}, {Name: "product", Optional: true}}
	t, err := Open(ctx, file, fields, Options{Catalog: true, Encoding: encoding})
	if err != nil {
		return nil, err
	}
	products := Products{}
	if t.feed != nil {
		err = t.feed.addProducts(products)
	} else {
		err = t.addProducts(products)
	}
	if err == nil && len(products) == 0 {
		err = fmt.Errorf("the file gives no SKU a product; pass a shop's export, or a table with the columns sku and "+
			"product; found: %s", List(t.Header))
	}
	return products, err
}

func (t *Table) addProducts(to Products) error {
	sku, product := t.Columns[0], t.Columns[1]
	for r, err := range t.Rows() {
		if err != nil {
			return err
		}
		if r.Err == nil && !r.MissingText(sku) && !r.MissingText(product) {
			to.add(r.Name(sku), r.Name(product))
		}
		if r.Err != nil {
			return r.Err
		}
	}
	return nil
}

// addProducts reads only the cells that identify a row, so a bad price or status loses no SKU.
func (f *feedReader) addProducts(to Products) error {
	keys := map[string]string{}
	err := f.identities(func(r *Row, o offer) {
		for _, name := range o.names {
			keys[strings.Clone(name)] = strings.Clone(f.text(r, f.key))
		}
	})
	if err != nil {
		return err
	}
	var bad error
	err = f.identities(func(r *Row, o offer) {
		product := cmp.Or(o.parent, f.text(r, f.key))
		if f.variant != "" && o.variant {
			product = keys[o.parent]
		}
		to.add(f.text(r, "sku"), product)
		if f.key != f.group {
			to.add(f.text(r, f.key), product)
		}
		if r.Err != nil && bad == nil {
			bad = r.Err
		}
	})
	return cmp.Or(err, bad)
}

// identities makes one pass over the file. Its offers have their names and parent even if other cells are invalid.
func (f *feedReader) identities(visit func(*Row, offer)) error {
	for r, err := range f.raw.Rows() {
		if err != nil {
			return err
		}
		f.unescape(r)
		visit(r, f.identify(r))
	}
	return nil
}

// identify describes a row without changing it.
func (f *feedReader) identify(r *Row) offer {
	scratch := *r
	scratch.Cells = slices.Clone(r.Cells)
	f.unescape(&scratch)
	return f.describe(f, &scratch)
}
