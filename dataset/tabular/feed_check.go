package tabular

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/excerpt"
)

func (f *feedReader) warnings() (all []string) {
	if f.has(f.stock...) && !f.has(f.stock[0]) {
		all = append(all, "the file has no quantities, so every published product counts as in stock")
	}
	if f.status != "" && !f.has(Normalize(f.status)) {
		all = append(all, "the file has no column "+f.status+", so drafts may count as published")
	}
	for _, field := range f.variantFields {
		if field.differsIn != "" {
			all = append(all, fmt.Sprintf("the variants of %q differ in %q, but the field %s keeps only the value of the "+
				"cheapest one in stock; declare it as a list to keep them all", excerpt.Of(field.differsIn),
				excerpt.Of(field.Name), field.Field))
		}
	}
	if f.variant == "" {
		return all
	}
	if f.unlinked > 0 && !f.needsParents() {
		all = append(all, "the file does not link variations to their products, so those of drafts count as published")
	}
	if f.linked > 0 && !f.view.Where.Reads(f.columns["type"]) {
		all = append(all, fmt.Sprintf("products and their variations are both items; to import only one kind, pass "+
			"--where %s or --where %s", Quote(f.view.Feed.IsProduct), Quote(f.view.Feed.IsVariant)))
	}
	return all
}

// needsParents reports whether each variant's product must have a row. An export may leave out all of these rows.
func (f *feedReader) needsParents() bool { return f.hasParents && f.has("parent") }

// isExcluded reports whether Where drops a bad row by its identity. Its other cells may be incomplete.
func (f *feedReader) isExcluded(r Row, o offer) bool {
	if f.products[o.parent] != nil {
		return false // its product would lose a variant's stock unnoticed
	}
	var byIdentity Filter
	for _, c := range f.view.Where {
		isColumn := func(name string) bool { return f.has(name) && c.column.Is(f.columns[name]) }
		if slices.ContainsFunc(f.identity, isColumn) {
			byIdentity = append(byIdentity, c)
		}
	}
	return !byIdentity.Matches(&r)
}
