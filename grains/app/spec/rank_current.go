package spec

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var currentKeys = []string{"current", "match", "order"}

func isCurrentSource(n *yaml.Node) bool {
	for pair := range slices.Chunk(n.Content, 2) {
		if slices.Contains(currentKeys, pair[0].Value) {
			return true
		}
	}
	return false
}

// currentSource reads {current: FEATURE, match: {FEATURE: KEYS}, order: ascending}.
func (p *parser) currentSource(r *appv1.RankSpec, n *yaml.Node) *appv1.RankSource {
	s := &appv1.RankSource{Current: true}
	o := p.options(n, "a source", currentKeys...)
	if o["current"] == nil {
		p.fail(n, "the source needs a feature to order the items by, as in {current: %s.views}", r.Each)
		return s
	}
	s.Name = p.itemFeature(r, o["current"], "number or time", canOrder)
	for _, match := range p.pairs(o["match"], "match", 1) {
		s.Match = p.itemFeature(r, match.key, "category feature", canCategorize)
		s.Seeds = p.keysOfRequest(r, match.value)
	}
	order, orders := p.text(o["order"], "order"), []string{"ascending", "descending"}
	if o["order"] != nil && !slices.Contains(orders, order) {
		p.fail(o["order"], "%s", spelling.Unknown("order", order, orders))
	}
	s.Ascending = order == "ascending"
	return s
}

// canOrder refuses clean, which changes at times that an index cannot foresee.
func canOrder(f *appv1.Feature) bool {
	sortable := f.Type == typeInt || f.Type == typeDouble || f.Type == appv1.Type_TYPE_TIME
	return sortable && !ReturnsList(f) && f.Aggregate != appv1.Aggregate_AGGREGATE_CLEAN
}

func canCategorize(f *appv1.Feature) bool {
	return returnsKeys(f) && f.Aggregate != appv1.Aggregate_AGGREGATE_TOGETHER
}

// itemFeature reads the name of a feature of the ranked entity.
func (p *parser) itemFeature(r *appv1.RankSpec, n *yaml.Node, what string, fits func(*appv1.Feature) bool) string {
	var known []string
	for _, f := range EntityOf(p.spec, r.Each).Features {
		if fits(f) {
			known = append(known, r.Each+"."+f.Name)
		}
	}
	name := p.text(n, "a feature")
	if !slices.Contains(known, name) {
		p.fail(n, "%s", spelling.Unknown(what+" of "+r.Each, name, known))
	}
	return name
}

func describeSource(s *appv1.RankSource) string {
	switch {
	case !s.Current && s.Seeds == "":
		return s.Name
	case !s.Current:
		return "{" + s.Name + ": " + s.Seeds + "}"
	}
	keys := []string{"current: " + s.Name}
	if s.Match != "" {
		keys = append(keys, "match: {"+s.Match+": "+s.Seeds+"}")
	}
	if s.Ascending {
		keys = append(keys, "order: ascending")
	}
	return "{" + strings.Join(keys, ", ") + "}"
}

// FeatureVariable returns a feature as expressions see it.
func FeatureVariable(name string, t appv1.Type, list bool) rule.Variable {
	if list {
		return rule.Variable{Name: name, Type: cel.ListType(celTypes[t])}
	}
	return rule.Variable{Name: name, Type: celTypes[t]}
}
