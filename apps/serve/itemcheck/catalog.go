package itemcheck

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// catalog evaluates the items of one event with replaces.
type catalog struct {
	Checker
	event *plan.Event
	items *plan.Target
	// attributes are the variables of the filters. An item is a value for each of them.
	attributes []plan.Attribute
	// delisted is the index of the attribute that ends an item's listing, or -1.
	delisted int
	filters  []itemFilter
	// needsRecord says that updates alone list no key, whatever the terms of the filters say.
	needsRecord bool
}

// itemFilter is the part of a ranking that depends on the catalogue.
type itemFilter struct {
	// terms are those of where that read only attributes.
	terms []filterTerm
	// needs has the attributes that the other terms and the sources read. Without one, an item fails some requests.
	needs []int
}

type filterTerm struct {
	text string
	*rule.Expression
}

func (k Checker) open(event *plan.Event) *catalog {
	c, s := &catalog{Checker: k, event: event, delisted: -1}, k.Version.Spec
	c.items, c.attributes = plan.AttributesOf(event)
	var variables []rule.Variable
	for i, a := range c.attributes {
		variables = append(variables, spec.FeatureVariable(c.nameOf(i), a.Type, spec.ReturnsList(a.Feature)))
		if a.Feature == c.items.Features[c.items.Delisting()] {
			c.delisted = i
		}
	}
	for _, ranking := range s.Rank {
		if c.items != nil && ranking.Each == c.items.Role {
			c.filters = append(c.filters, compileFilter(s, ranking, variables))
		}
	}
	return c
}

func (c *catalog) nameOf(attribute int) string {
	return c.items.Role + "." + c.attributes[attribute].Name
}

var dottedName = regexp.MustCompile(`[\w.]+`)

func compileFilter(s *appv1.Spec, ranking *appv1.RankSpec, variables []rule.Variable) (f itemFilter) {
	others := []string{ranking.Product}
	for _, text := range rule.Conjuncts(ranking.Where) {
		e, fault := rule.NewExpression(text, variables)
		if fault == nil {
			f.terms = append(f.terms, filterTerm{text, e})
		} else {
			others = append(others, dottedName.FindAllString(text, -1)...)
		}
	}
	for _, source := range ranking.Sources {
		others = append(others, source.Match)
	}
	for _, derived := range slices.Backward(s.Derived) { // each may use the earlier ones
		if slices.Contains(others, derived.Name) {
			others = append(others, dottedName.FindAllString(derived.Expression, -1)...)
		}
	}
	for i, v := range variables {
		if slices.ContainsFunc(others, func(name string) bool { return strings.HasPrefix(name+".", v.Name+".") }) {
			f.needs = append(f.needs, i)
		}
	}
	return f
}

// failedTerm returns the first term that an item does not meet, or nil.
func (f itemFilter) failedTerm(item []any) *filterTerm {
	for i, term := range f.terms {
		if term.Evaluate(item) != true {
			return &f.terms[i]
		}
	}
	return nil
}

func (c *catalog) isDelisted(item []any) bool { return c.delisted >= 0 && item[c.delisted] == true }

// isListed reports whether the catalogue describes an item.
func (c *catalog) isListed(item []any) bool {
	return slices.ContainsFunc(item, func(value any) bool { return value != nil }) && !c.isDelisted(item)
}

// isOffered reports whether some ranking may return an item.
func (c *catalog) isOffered(item []any) bool {
	passes := func(f itemFilter) bool { return f.failedTerm(item) == nil }
	return c.isListed(item) && slices.ContainsFunc(c.filters, passes)
}

// causeOfLoss says why a change takes an item out of some lists. It returns "" if it does not.
func (c *catalog) causeOfLoss(before, after []any) string {
	if !c.isOffered(before) {
		return ""
	} else if c.isDelisted(after) {
		return "it delists them"
	}
	for _, f := range c.filters {
		if f.failedTerm(before) != nil {
			continue
		}
		if term := f.failedTerm(after); term != nil {
			return "they would fail " + c.describe(term)
		}
		for _, i := range f.needs {
			if before[i] != nil && after[i] == nil {
				return "it clears " + c.nameOf(i)
			}
		}
	}
	return ""
}

func (c *catalog) describe(term *filterTerm) string {
	if c.QuotesWhere {
		return term.text
	}
	var names []string
	for _, i := range term.Uses {
		names = append(names, c.nameOf(i))
	}
	return "a condition on " + strings.Join(names, " and ")
}

// isKnown is false for a delisted item, and for a key that only updates have named, unless a ranking may return it.
func (c *catalog) isKnown(item []any) bool {
	return c.delisted < 0 || item[c.delisted] == false || !c.needsRecord && c.isOffered(item)
}

// findRecords sets needsRecord for a ranking that asks for a whole record in a term that cannot be evaluated here. It
// assumes that the term applies once the catalogue has such a record, among the given items or on its first page.
func (c *catalog) findRecords(ctx context.Context, items map[string][]any) error {
	if !slices.ContainsFunc(c.filters, func(f itemFilter) bool { return slices.Contains(f.needs, c.delisted) }) {
		return nil
	}
	for _, item := range items {
		if item[c.delisted] == false {
			c.needsRecord = true
			return nil
		}
	}
	page, err := c.ListItems(ctx, &appv1.ListItemsRequest{App: c.Version.Spec.App, Event: c.event.Name})
	c.needsRecord = slices.ContainsFunc(page.GetItems(), func(item *appv1.CatalogItem) bool { return !item.NoRow })
	return err
}

// apply returns an item as a row would leave it.
func (c *catalog) apply(item []any, row plan.Row) []any {
	item = slices.Clone(item)
	for i, a := range c.attributes {
		switch {
		case !a.Takes(row):
		case a.Delisting:
			item[i] = row[a.Index] == true
		default:
			item[i] = row[a.Index]
		}
	}
	return item
}

// read returns the current attributes of each key. Those of an invalid key are all nil.
func (c *catalog) read(ctx context.Context, keys []string) (map[string][]any, error) {
	items := map[string][]any{}
	var valid []string
	for _, key := range keys {
		_, err := c.items.ParseKey(key)
		if err == nil && items[key] == nil {
			valid = append(valid, key)
		}
		items[key] = make([]any, len(c.attributes))
	}
	req := &appv1.GetFeaturesRequest{App: c.Version.Spec.App, Entity: c.items.Name, Features: spec.Names(c.attributes)}
	for req.Keys = range slices.Chunk(valid, min(MaxEvents, maxValues/len(c.attributes))) {
		res, err := c.GetFeatures(ctx, req)
		if err != nil {
			return nil, err
		}
		for n, row := range res.Rows {
			for i, value := range row.Values {
				items[req.Keys[n]][i] = plan.FromProto(value)
			}
		}
	}
	return items, nil
}
