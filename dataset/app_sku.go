package dataset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// skuMapping replaces the SKUs in a field by the keys of their products.
type skuMapping struct {
	// member is nil unless the field is a list of objects.
	member   *appv1.Field
	products tabular.Products
}

func (s *AppSchema) readSKUs(ctx context.Context, fields []*appField, o tabular.Options) error {
	for _, name := range slices.Sorted(maps.Keys(s.SKUs)) {
		field, member, _ := strings.Cut(name, ".")
		f, known := spec.Find(fields, field), keyNames(fields)
		if !slices.Contains(known, name) {
			return fmt.Errorf("--skus: %s", spelling.Unknown("field with keys", name, known))
		}
		if s.wanted(f).Subject {
			return errors.New("--skus cannot map the key of a catalogue, because each size would overwrite its product; " +
				"import the shop's export, whose variants are merged")
		}
		products, err := tabular.ReadProducts(ctx, s.SKUs[name], o.Encoding)
		if err != nil {
			return fmt.Errorf("--skus %s=%s: %w", name, s.SKUs[name], err)
		}
		f.skus = append(f.skus, skuMapping{spec.Find(f.Members, member), products})
	}
	return nil
}

// keyNames returns the fields and members whose values can be keys.
func keyNames(fields []*appField) (names []string) {
	canBeKey := func(t appv1.Type) bool { return t == appv1.Type_TYPE_STRING || t == appv1.Type_TYPE_INT }
	for _, f := range fields {
		if canBeKey(f.Type) || canBeKey(f.Element) {
			names = append(names, f.Name)
		}
		for _, member := range f.Members {
			if canBeKey(member.Type) {
				names = append(names, f.Name+"."+member.Name)
			}
		}
	}
	return names
}

// mapSKUs takes any source's JSON value. A mapped row gets another hash, so an earlier import does not hide it.
func (a *appParser) mapSKUs(r *tabular.Row, s *appSource, value string) string {
	if s.field.skus == nil || value == "" || r.Err != nil {
		return value
	}
	root := &jsonNode{text: value}
	for _, m := range s.field.skus {
		for _, n := range m.find(root, s.field.Type == appv1.Type_TYPE_LIST) {
			sku := strings.TrimSpace(gjson.Parse(n.text).String())
			switch product, known := m.products.Of(sku); {
			case !known || product == sku:
			case product == "":
				r.FailCell(s.column, fmt.Sprintf("the SKU %q has several products in the file of --skus", excerpt.Of(sku)))
			default:
				n.text = tabular.JSONString(product)
				a.hashed = append(a.hashed, tabular.Member{Name: s.field.Name + " product", JSON: n.text})
			}
		}
	}
	return string(root.append(nil))
}

// find returns the SKUs in a field's value.
func (m skuMapping) find(value *jsonNode, isList bool) (skus []*jsonNode) {
	if !isList {
		return []*jsonNode{value}
	}
	paths := [][]string{nil}
	if m.member != nil {
		paths = spec.Paths(m.member)
	}
	value.open()
	for i := range value.children {
		for _, path := range paths {
			if n := value.children[i].at(path); n != nil {
				skus = append(skus, n)
			}
		}
	}
	return skus
}
