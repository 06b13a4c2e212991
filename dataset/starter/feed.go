package starter

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/dataset/tabular"
)

// examineFeed reads a shop's export again, now that its key decides whether the rows are products or variants.
func (r *Recommender) examineFeed(ctx context.Context, in io.ReaderAt, t *tabular.Table, d *Draft, o *tabular.Options,
) (*tabular.Table, error) {
	key := d.byField("product")
	if key == nil || !key.chosen && r.knownProducts(key) == 0 {
		key = &column{Column: t.Named(t.Feed.Key)}
	}
	merged := key.Name == t.Feed.Group
	if t.Feed.IsVariant != "" && !r.namesVariants(t, key.Column) {
		merged, d.Where = true, []string{t.Feed.IsProduct}
		o.Where = d.Where
		r.Guesses = append(r.Guesses, "that the lists have products, and not their variations (change with --where)")
	}
	fields := slices.Clone(catalogFields)
	for i := range fields {
		switch f := &fields[i]; f.Name {
		case "product":
			f.Subject, f.Paths = true, [][]string{{key.Name}}
		case "parent":
			f.Hint = merged
			if t.Feed.Format == tabular.GoogleMerchant && t.Feed.Group == "" {
				f.Computed = ""
			}
		}
	}
	d.columns = nil
	t, err := d.examine(ctx, in, fields, *o)
	if err != nil {
		return nil, err
	}
	for _, name := range t.Feed.Attributes {
		found := t.Named(name)
		for _, c := range d.columns {
			if found != nil && c.Is(found) {
				c.title, c.words = name, tabular.Words(name)
			}
		}
	}
	i := slices.IndexFunc(d.columns, func(c *column) bool { return c.title == "price" })
	if current := t.Named(tabular.FeedPrice); current != nil && i >= 0 {
		d.columns[i].Column = current
	}
	return t, nil
}

// namesVariants reports whether the first file has keys of the rows that are variants.
func (r *Recommender) namesVariants(t *tabular.Table, key *tabular.Column) bool {
	variants, err := t.NewFilter("--where", []string{t.Feed.IsVariant})
	if err != nil {
		return false
	}
	for row, err := range t.Rows() {
		isVariant := err == nil && row.Err == nil && variants.Matches(row)
		if isVariant && r.product.sampled[xxhash.Sum64String(row.Text(key))] > 0 {
			return true
		}
	}
	return false
}

// addFeedColumn takes only the columns that are known to be useful, so that a later export may lack any other.
func (r *Recommender) addFeedColumn(feed *tabular.Feed, c *column) {
	switch {
	case c.Field != "":
		r.addCatalogColumn(c)
	case !slices.Contains(feed.Attributes, c.title):
		r.leaveOut(c, "no feature of their own")
	case c.present.rows == 0:
		r.leaveOut(c, "empty")
	default:
		c.Field = r.Catalog.names.add(c.title)
		c.typ = typeString
		if strings.HasSuffix(c.title, "price") {
			c.typ = typeDouble
		}
		r.page.Catalog.Features = append(r.page.Catalog.Features, c.Field)
	}
}
