package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of rankings.
const (
	MaxRanks      = 16
	MaxVariants   = 8
	MaxCandidates = 1000

	defaultCandidates = 100
	defaultItemAge    = 5 * time.Second
)

// The names of the sources of the caller's own items, and of the pinned ones.
const (
	RequestSource = "request"
	PinSource     = "pin"
)

// RankVariables returns what a ranking may use after the columns of a shown item: its scores and the lists.
func RankVariables(s *appv1.Spec, shown string) []rule.Variable {
	return append(ModelVariables(s, shown), ListVariables(s)...)
}

// rank reads the keys that need the entities and the models.
func (p *parser) rank(r *appv1.RankSpec, o map[string]*yaml.Node) {
	r.StaleMicros = cmp.Or(p.duration(o["stale"], "stale", time.Millisecond, MaxStale),
		EntityOf(p.spec, r.Each).StaleMicros, defaultItemAge.Microseconds())
	r.Candidates = cmp.Or(uint32(p.number(o["candidates"], "candidates", 1, MaxCandidates, true)), defaultCandidates)
	if n := o["product"]; n != nil {
		r.Product = p.itemFeature(r, n, "feature with keys", canCategorize)
	}
	for _, n := range p.list(o["from"], "from", MaxSources) {
		r.Sources = append(r.Sources, p.rankSource(r, n))
	}
	for _, n := range p.list(o["exclude"], "exclude", MaxSources) {
		r.Exclude = append(r.Exclude, p.exclusion(r, n))
	}
	if n := o["where"]; n != nil {
		r.Where = p.rankExpression(r, n, "where", typeBool)
		p.checkNewVisitors(r, n)
	}
	p.quotas(r, o["at_most"])
	p.pin(r, o["pin"])
	p.variants(r, o["score"])
	p.shares(r, o["shares"])
	p.split(r, o)
	p.revenue(r, o["revenue"])
	p.checkLateInputs(ShownEvent(r.Name), o["each"])
}

// lateFields have no value yet when the derived values and scores of a candidate are computed.
var lateFields = []string{ShownID, ShownScore, ShownExplored}

func (p *parser) checkLateInputs(shown string, at *yaml.Node) {
	for _, name := range lateFields {
		column := Index(Find(p.spec.Events, shown).Fields, name)
		derives := func(e expression) bool { return slices.Contains(e.Uses, column) }
		takes := func(m *appv1.ModelSpec) bool { return slices.Contains(m.Inputs, name) }
		if slices.ContainsFunc(p.derived[shown], derives) || slices.ContainsFunc(p.spec.Models, takes) {
			p.fail(at, "%s is known only once the list is made; remove it from derive and from the inputs of models", name)
		}
	}
}

// rankSource reads request, KEYS, {ENTITY.FEATURE: KEYS} or a source of current items.
func (p *parser) rankSource(r *appv1.RankSpec, n *yaml.Node) *appv1.RankSource {
	if n.Value == RequestSource {
		return &appv1.RankSource{Name: RequestSource}
	} else if n.Kind != yaml.MappingNode {
		return &appv1.RankSource{Name: p.keysOfRequest(r, n)}
	}
	if isCurrentSource(n) {
		return p.currentSource(r, n)
	}
	return p.seededFeature(r, n, "a source", r.Product)
}

// ListsSizes reports whether a source reads the sizes of a product, as in {product.sizes: item.parent}.
func ListsSizes(r *appv1.RankSpec, s *appv1.RankSource) bool {
	return r.Product != "" && s.Seeds == r.Product
}

// exclusion reads KEYS or {ENTITY.FEATURE: KEYS}, and returns it in that form.
func (p *parser) exclusion(r *appv1.RankSpec, n *yaml.Node) string {
	if n.Kind != yaml.MappingNode {
		return p.keysOfRequest(r, n)
	}
	return describeSource(cmp.Or(p.seededFeature(r, n, "an exclusion", ""), &appv1.RankSource{}))
}

// Exclusions returns the entries of exclude, each as the source that has the same keys.
func Exclusions(r *appv1.RankSpec) (all []*appv1.RankSource) {
	for _, text := range r.Exclude {
		name, seeds, _ := strings.Cut(strings.Trim(text, "{}"), ": ")
		all = append(all, &appv1.RankSource{Name: name, Seeds: seeds})
	}
	return all
}

// seededFeature reads {ENTITY.FEATURE: KEYS}. The keys may also be the item's product, unless that is "".
func (p *parser) seededFeature(r *appv1.RankSpec, n *yaml.Node, what, product string) *appv1.RankSource {
	pairs := p.pairs(n, what, 1)
	if len(pairs) == 0 {
		p.fail(n, "%s names one feature and the keys to read it for, as in {item.also: visitor.seen}", what)
		return nil
	}
	var known []string
	for _, entity := range p.spec.Entities {
		for _, f := range entity.Features {
			if len(entity.Key) == 1 && returnsKeys(f) {
				known = append(known, entity.Name+"."+f.Name)
			}
		}
	}
	name := pairs[0].key.Value
	if !slices.Contains(known, name) {
		p.fail(pairs[0].key, "%s", spelling.Unknown("feature with keys", name, known))
	}
	if product != "" && pairs[0].value.Value == product {
		return &appv1.RankSource{Name: name, Seeds: product}
	}
	return &appv1.RankSource{Name: name, Seeds: p.keysOfRequest(r, pairs[0].value)}
}

func canBeKey(t appv1.Type) bool { return t == typeString || t == typeInt }

func returnsKeys(f *appv1.Feature) bool {
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_FIRST, appv1.Aggregate_AGGREGATE_LAST, appv1.Aggregate_AGGREGATE_TOP,
		appv1.Aggregate_AGGREGATE_TOGETHER:
		return canBeKey(f.Type)
	default:
		return false
	}
}

// keysOfRequest reads the name of a field or feature that has a key or a list of them, and does not depend on the item.
func (p *parser) keysOfRequest(r *appv1.RankSpec, n *yaml.Node) string {
	var known []string
	request := Find(p.spec.Events, r.Name)
	for _, f := range request.Fields {
		if canBeKey(f.Type) || canBeKey(f.Element) {
			known = append(known, f.Name)
		}
		for _, member := range f.Members {
			if canBeKey(member.Type) {
				known = append(known, f.Name+"."+member.Name)
			}
		}
	}
	for _, entity := range p.spec.Entities {
		for _, role := range Roles(request, entity) {
			for _, f := range entity.Features {
				if returnsKeys(f) {
					known = append(known, role.Name+"."+f.Name)
				}
			}
		}
	}
	name := p.text(n, "a field or feature")
	role, _, isFeature := strings.Cut(name, ".")
	switch entity := EntityOf(p.spec, role); {
	case slices.Contains(known, name):
	case isFeature && entity != nil && Index(Roles(request, entity), role) < 0:
		p.fail(n, "%s has no key of %s; name the keys to read it for, as in {%s: visitor.seen}", r.Name, role,
			excerpt.Of(name))
	default:
		p.fail(n, "%s", spelling.Unknown("field or feature with keys", name, known))
	}
	return name
}

// quotas reads at_most.
func (p *parser) quotas(r *appv1.RankSpec, n *yaml.Node) {
	var known []string
	for _, v := range p.variables[ShownEvent(r.Name)] {
		ofRequest := slices.ContainsFunc(p.variables[r.Name], func(other rule.Variable) bool { return other.Name == v.Name })
		ofList := v.Name == Position || v.Name == SourceScore || strings.HasPrefix(v.Name, "shown.")
		if !ofRequest && !ofList {
			known = append(known, v.Name)
		}
	}
	for _, def := range p.pairs(n, "at_most", MaxSources) {
		name := def.key.Value
		if !slices.Contains(known, name) {
			p.fail(def.key, "%s", spelling.Unknown("value of the item", name, known))
		}
		count := p.number(def.value, "at_most", 1, MaxCandidates, true)
		r.AtMost = append(r.AtMost, &appv1.RankQuota{Name: name, Count: uint32(count)})
	}
}

// PinList returns the list that a ranking pins, or nil.
func PinList(s *appv1.Spec, r *appv1.RankSpec) *appv1.ListSpec {
	name, isList := strings.CutPrefix(r.Pin, "lists.")
	if !isList {
		return nil
	}
	return Find(s.Lists, name)
}

func (p *parser) pin(r *appv1.RankSpec, n *yaml.Node) {
	const example = "{type: string, columns: {position: int}}"
	r.Pin = p.text(n, "pin")
	switch list := PinList(p.spec, r); {
	case n == nil:
	case list == nil:
		p.fail(n, "pin needs lists.NAME; declare that list under lists as %s", example)
	case list.Cidr || list.IgnoreCase || Find(list.Columns, Position).GetType() != typeInt:
		p.fail(n, "%s must have the items' exact keys and their positions; declare it as %s", r.Pin, example)
	}
}

// variants reads one expression, or a mapping of them.
func (p *parser) variants(r *appv1.RankSpec, n *yaml.Node) {
	switch {
	case n == nil:
		r.Variants = []*appv1.Variant{{Score: SourceScore}}
	case n.Kind != yaml.MappingNode:
		r.Variants = []*appv1.Variant{{Score: p.rankExpression(r, n, "score", typeDouble, typeInt)}}
	case len(n.Content) == 0:
		p.fail(n, "score has no variants; add some, as in {control: source.score}")
	default:
		for _, def := range p.pairs(n, "score", MaxVariants) {
			r.Variants = append(r.Variants, &appv1.Variant{Name: p.name(def.key, "a variant", plainName, Names(r.Variants)),
				Score: p.rankExpression(r, def.value, "score", typeDouble, typeInt)})
		}
	}
}

// rankExpression returns an expression on a candidate, in canonical form.
func (p *parser) rankExpression(r *appv1.RankSpec, n *yaml.Node, what string, types ...appv1.Type) string {
	text, shown := p.expression(n, what), ShownEvent(r.Name)
	if text == "" {
		return ""
	}
	variables := slices.Concat(p.variables[shown], RankVariables(p.spec, shown))
	e, fault := p.review(n, variables)
	if fault != nil {
		p.add(p.locate(n, fault))
		return ""
	}
	if !slices.Contains(types, TypeOf(e.Expression)) {
		p.fail(n, "%s has the type %s, but must be a %s", what, e.Type, TypeName(types[0]))
	}
	for _, i := range e.Uses {
		name := variables[i].Name
		switch model := Find(p.spec.Models, name); {
		case name == Position || slices.Contains(lateFields, name):
			p.fail(n, "%s is known only once the list is made; remove it", name)
		case model.GetShadow():
			p.fail(n, "%s is a shadow model, which must have no effect; remove shadow, and give it a variant", name)
		case model != nil && what == "where":
			p.fail(n, "where runs before the models; use %s in score", name)
		}
	}
	return rule.Canonical(text, e.Divisions...)
}

// splitKeys returns the entities, roles and fields of an event that can be a split.
func (p *parser) splitKeys(event *appv1.EventSpec) (known []string) {
	for _, entity := range p.spec.Entities {
		known = append(known, Names(Roles(event, entity))...)
	}
	for _, f := range event.Fields {
		if canBeKey(f.Type) && !slices.Contains(known, f.Name) {
			known = append(known, f.Name)
		}
	}
	return known
}

func (p *parser) split(r *appv1.RankSpec, o map[string]*yaml.Node) {
	known := p.splitKeys(Find(p.spec.Events, r.Name))
	r.Split = p.text(o["split"], "split")
	switch {
	case o["split"] != nil && !slices.Contains(known, r.Split):
		p.fail(o["split"], "%s", spelling.Unknown("entity or field of "+r.Name, r.Split, known))
	case o["split"] == nil && len(r.Variants) > 1 && len(known) > 0:
		p.fail(o["score"], "variants need the key that keeps a visitor in one of them; add split with one of %s",
			excerpt.List(known, maxListedLines))
	}
}

// DescribeRank returns the keys of a ranking that have a value, as a file would have them.
func DescribeRank(r *appv1.RankSpec) []string {
	if len(r.Variants) == 0 { // a publisher gets no other key
		return []string{"each: " + r.Each}
	}
	var sources, scores []string
	for _, s := range r.Sources {
		sources = append(sources, describeSource(s))
	}
	for _, v := range r.Variants {
		scores = append(scores, strings.TrimPrefix(v.Name+": "+v.Score, ": "))
	}
	score := strings.Join(scores, ", ")
	if r.Variants[0].Name != "" {
		score = "{" + score + "}"
	}
	keys := []string{"each: " + r.Each, "from: [" + strings.Join(sources, ", ") + "]",
		"exclude: " + strings.Join(r.Exclude, " "), "where: " + OneLine(r.Where), "score: " + OneLine(score),
		"split: " + r.Split, fmt.Sprint("explore: ", r.Explore), "stale: " + FormatMicros(r.StaleMicros),
		fmt.Sprint("candidates: ", r.Candidates), "shares: " + describeShares(r), "pin: " + r.Pin,
		"revenue: " + describeRevenue(r.Revenue)}
	var quotas []string
	for _, q := range r.AtMost {
		quotas = append(quotas, fmt.Sprint(q.Name, ": ", q.Count))
	}
	keys = append(keys, "product: "+r.Product)
	if len(quotas) > 0 {
		keys = append(keys, "at_most: {"+strings.Join(quotas, ", ")+"}")
	}
	return slices.DeleteFunc(keys, func(key string) bool { return strings.HasSuffix(key, ": ") })
}
