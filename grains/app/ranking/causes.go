package ranking

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// diagnosis finds the causes of missing items. It repeats parts of a finished ranking, which therefore records none.
type diagnosis struct {
	*ranking
	conditions *rule.Explainer
	// excluded has a map for each exclusion, once it is needed. It maps the keys that the exclusion lists, and their
	// products, to the listed key.
	excluded []map[string]string
}

// causes returns those of one reason for which the loaded candidate is missing.
func (d *diagnosis) causes(c *candidate, reason string) (causes []*appv1.MissingCause) {
	add := func(clause, detail string) {
		causes = append(causes, &appv1.MissingCause{Reason: reason, Clause: clause, Detail: detail})
	}
	switch reason {
	case reasonWhere:
		d.failedTerms(c, add)
	case reasonExcluded:
		d.matchedExclusions(c, add)
	case reasonAtMost:
		d.fullGroups(add)
	case reasonNoSource:
		d.otherCategories(c, add)
	}
	return causes
}

// failedTerms omits the terms on the features of an unknown item, which all lack their values.
func (d *diagnosis) failedTerms(c *candidate, add func(clause, detail string)) {
	isFeature := func(column int) bool {
		return column >= d.Item.FirstColumn && column < d.Item.FirstColumn+len(d.Item.Features)
	}
	readsItem := func(column int) bool { return column < len(d.row) && d.Shown.DependsOn(column, isFeature) }
	for _, f := range d.conditions.Failures(d.Where, d.values) {
		if !c.isUnknown() || !slices.ContainsFunc(f.Uses, readsItem) {
			add(f.Term, f.Detail)
		}
	}
}

func (d *diagnosis) matchedExclusions(c *candidate, add func(clause, detail string)) {
	for _, s := range d.Exclusions[len(d.excluded):] {
		d.excluded = append(d.excluded, d.withProducts(d.listedBy(s)))
	}
	keys := []string{c.key, aggregate.Truncate(c.key)}
	if c.copies != nil && d.ProductColumn >= 0 {
		keys = append(keys, keyTexts(d.row[d.ProductColumn])...)
	}
	for i, clause := range d.Exclude {
		n := slices.IndexFunc(keys, func(key string) bool { return d.excluded[i][key] != "" })
		if n < 0 {
			continue
		}
		switch listed := d.excluded[i][keys[n]]; {
		case listed != keys[n]:
			add(clause, fmt.Sprintf("%q of the same product is in %s", listed, clause))
		case listed == c.key, listed == aggregate.Truncate(c.key):
			add(clause, fmt.Sprintf("%q is in %s", listed, clause))
		default:
			add(clause, fmt.Sprintf("its product %q is in %s", listed, clause))
		}
	}
}

// listedBy returns the keys of an exclusion that can be read.
func (d *diagnosis) listedBy(s plan.RankSource) (keys []string) {
	if s.View == nil {
		return keyTexts(s.ValueIn(d.row))
	}
	for _, c := range d.store.Read(s.View, d.seeds(s, maxExclusionSeeds))() {
		if c != nil {
			keys = append(keys, keyTexts(c.Values[0])...)
		}
	}
	return keys
}

// withProducts returns an element of [diagnosis.excluded].
func (d *diagnosis) withProducts(listed []string) map[string]string {
	origins := map[string]string{}
	var items, grainKeys []string
	for _, item := range listed {
		origins[item] = item
		key, err := d.Item.ParseKey(item)
		if err == nil {
			items, grainKeys = append(items, item), append(grainKeys, key)
		}
	}
	if d.ProductView == nil || len(items) > maxExcludedReads {
		return origins
	}
	for i, c := range d.store.Read(d.ProductView, grainKeys)() {
		if c == nil {
			continue
		}
		for _, product := range keyTexts(c.Values[0]) {
			if origins[product] == "" {
				origins[product] = items[i]
			}
		}
	}
	return origins
}

func (d *diagnosis) fullGroups(add func(clause, detail string)) {
	for i, q := range d.AtMost {
		clause := fmt.Sprintf("%s: %d", q.Name, q.Count)
		if d.isUnread(d.Quotas[i]) {
			add(clause, q.Name+" could not be read")
		}
		for _, value := range keyTexts(d.row[d.Quotas[i]]) {
			if d.counts[groupHash(q.Name, value)] >= q.Count {
				add(clause, fmt.Sprintf("%s %q has reached its limit of %d", q.Name, value, q.Count))
			}
		}
	}
}

// otherCategories reports the sources of current items whose match selects none of the item's categories.
func (d *diagnosis) otherCategories(c *candidate, add func(clause, detail string)) {
	declared := slices.DeleteFunc(slices.Clone(d.Sources), func(s *appv1.RankSource) bool { return !s.Current })
	compiled := slices.DeleteFunc(slices.Clone(d.From), func(s plan.RankSource) bool { return s.Index == nil })
	for i, s := range declared {
		if s.Match == "" || c.copies == nil {
			continue
		}
		own, wanted := keyTexts(d.row[spec.Index(d.Shown.Columns, s.Match)]), keyTexts(compiled[i].ValueIn(d.row))
		isWanted := func(category string) bool { return slices.Contains(wanted, category) }
		if len(own) > 0 && len(wanted) > 0 && !slices.ContainsFunc(own, isWanted) {
			add(fmt.Sprintf("match: {%s: %s}", s.Match, s.Seeds),
				fmt.Sprintf("%s %s does not match %s (%s)", s.Match, quoteAll(own), quoteAll(wanted), s.Seeds))
		}
	}
}

// keyTexts returns the keys in a value or a list, except empty ones.
func keyTexts(value any) (keys []string) {
	for _, key := range plan.ElementsOf(value) {
		if key != "" {
			keys = append(keys, plan.KeyText(key))
		}
	}
	return keys
}

func quoteAll(texts []string) string {
	if len(texts) == 1 {
		return fmt.Sprintf("%q", texts[0])
	}
	return fmt.Sprintf("%q", texts)
}
