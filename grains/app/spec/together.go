package spec

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxPairings bounds an app's features with together, and so the sends of a visitor's turn.
const MaxPairings = 4

// pairing is a feature with together. Its keys can be checked only once all entities are known.
type pairing struct {
	*appv1.Feature
	entity    *appv1.EntitySpec
	field, by *yaml.Node
}

// together takes any feature.
func (p *parser) together(entity *appv1.EntitySpec, f *appv1.Feature, o map[string]*yaml.Node) {
	field, by := o["together"], o["by"]
	switch other := cmp.Or(o["over"], o["outcome"], o["rule"]); {
	case field == nil && by != nil:
		p.fail(by, "by applies only to together; to count each visitor once, use distinct")
	case field == nil && o["damped"] != nil:
		p.fail(o["damped"], "damped applies only to together; to count each visitor once, use distinct")
	case field == nil:
	case by == nil:
		p.fail(field, "together needs the entity whose events are paired; add for example by: visitor")
	case other != nil:
		p.fail(other, "together takes no over, outcome or rule; remove it")
	case PairsList(f) && o["as"] != nil:
		p.fail(o["as"], "the keys in a list have no role; remove as")
	case Find(p.spec.Events, f.Event).ShownBy != "":
		p.fail(field, "together cannot pair shown items; use an event that visitors cause, such as a click")
	case len(p.pairings) == MaxPairings:
		p.fail(field, "an app may have at most %d features with together; remove some", MaxPairings)
	default:
		f.By, f.N = p.text(by, "by"), cmp.Or(f.N, aggregate.MaxTogether)
		f.Damped = p.damped(f, o["damped"])
		p.pairings = append(p.pairings, pairing{f, entity, field, by})
	}
}

// PairsList reports whether a feature is together of a list, whose elements are the keys of its entity.
func PairsList(f *appv1.Feature) bool {
	return f.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER && f.Field.GetType() == typeList
}

func (p *parser) damped(f *appv1.Feature, n *yaml.Node) bool {
	if n == nil {
		return PairsList(f)
	}
	damped := p.flag(n, "damped")
	if !damped && PairsList(f) {
		p.fail(n, "together of a list is always damped; remove damped")
	}
	return damped
}

// checkPairings also gives each feature the role whose key it pairs.
func (p *parser) checkPairings() {
	for _, f := range p.pairings {
		event := Find(p.spec.Events, f.Event)
		roles := Roles(event, f.entity)
		own := slices.IndexFunc(roles, func(r *appv1.Role) bool {
			return len(r.Key) == 1 && r.Key[0].Name == f.Field.Name && (f.Role == "" || f.Role == r.Name)
		})
		by := lookup(&p.reader, f.by, "entity or role", f.By, allRoles(p.spec))
		list, key := PairsList(f.Feature), f.entity.Key
		switch visitor := EntityOf(p.spec, f.By); {
		case by == nil:
		case list && len(key) == 0:
			p.fail(f.field, "%s also needs a feature of an event that has its key; add one, such as a count", f.entity.Name)
		case list && (len(key) > 1 || key[0].GetType() != InputType(f.Feature)):
			p.fail(f.field, "together needs a list of keys of %s (%s)", f.entity.Name, DescribeKey(f.entity))
		case !list && own < 0:
			p.fail(f.field, "together needs the one field that is the key of %s (%s)", cmp.Or(f.Role, f.entity.Name),
				DescribeKey(f.entity))
		case visitor == f.entity:
			p.fail(f.by, "by needs an entity other than %s, such as the visitor or the order", f.entity.Name)
		case Index(Roles(event, visitor), f.By) < 0:
			p.fail(f.by, "%s lacks the key of %s; choose an entity whose key it has", event.Name, f.By)
		case !list && len(f.entity.Roles) > 0:
			f.Role = roles[own].Name
		}
	}
}
