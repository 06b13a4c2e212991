package spec

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Each item of a returned list is an event of its own type, so features, derived values, labels and models need no
// special case for it. It has the fields of its request, then the item's key, and then these.
const (
	Position      = "position"
	SourceScore   = "source.score"
	SourceName    = "source.name"
	ShownID       = "shown.id"
	ShownList     = "shown.list"
	ShownVariant  = "shown.variant"
	ShownScore    = "shown.score"
	ShownExplored = "shown.explored"
)

// ShownMember is the member that the JSON of a shown item adds to that of its request. It is an array with the values
// of the further fields.
const ShownMember = "_shown"

// maxItemEntities bounds the reads for each candidate, and the sends for each shown item.
const maxItemEntities = 4

// ShownEvent returns the type of event of the items that a ranked event gets.
func ShownEvent(event string) string { return event + "_shown" }

// Impressions returns the name of the feature that explore adds to the ranked entity.
func Impressions(event string) string { return event + "_impressions" }

// shownFields must keep their order, because marks store the JSON of shown items.
func shownFields(key *appv1.Field) []*appv1.Field {
	fields := []*appv1.Field{{Name: key.Name, Type: key.Type}, {Name: Position, Type: typeInt},
		{Name: SourceScore, Type: typeDouble}, {Name: SourceName, Type: typeString}, {Name: ShownID, Type: typeString},
		{Name: ShownList, Type: typeString}, {Name: ShownVariant, Type: typeString}, {Name: ShownScore, Type: typeDouble},
		{Name: ShownExplored, Type: typeBool}}
	for i, f := range fields {
		f.From = []string{ShownMember + "." + strconv.Itoa(i)}
	}
	return fields
}

// declareRank adds a ranking with the event of its items. It precedes the entities, whose features may count those.
func (p *parser) declareRank(def pair, entities *yaml.Node) {
	before := len(p.problems)
	o := p.options(def.value, "a ranking",
		"each", "from", "exclude", "where", "score", "split", "explore", "stale", "candidates", "at_most", "shares", "pin",
		"product", "revenue")
	request := lookup(&p.reader, def.key, "event", def.key.Value, p.spec.Events[:len(p.spec.Events)-len(p.spec.Rank)])
	if len(p.problems) == before && (o["each"] == nil || o["from"] == nil) {
		p.fail(def.key, "a ranking needs each and from; for example {each: item, from: request}")
	}
	if len(p.problems) > before {
		return
	}
	key := p.itemKey(o["each"], entities)
	if key == nil {
		return
	}
	for _, f := range request.Fields {
		if strings.EqualFold(f.Name, key.Name) || strings.EqualFold(f.Name, Position) {
			p.fail(def.key, "%s has the field %s, which the ranking sets for each item; rename it, as in "+
				"page_%[2]s: {type: %s, from: %[2]s}", request.Name, f.Name, FieldType(f))
		}
	}
	shown := &appv1.EventSpec{Name: ShownEvent(request.Name), ShownBy: request.Name, Id: ShownID, Time: request.Time,
		Fields: slices.Concat(request.Fields, shownFields(key))}
	p.unique(def.key, shown.Name, Names(p.spec.Events))
	p.spec.Events = append(p.spec.Events, shown)
	p.spec.Rank = append(p.spec.Rank, &appv1.RankSpec{Name: request.Name, Each: o["each"].Value})
	p.rankOptions = append(p.rankOptions, o)
}

// itemKey returns the key of the entity or role that each names, or nil after a problem.
func (p *parser) itemKey(each, entities *yaml.Node) *appv1.Field {
	keys := map[string]*yaml.Node{}
	for _, entity := range p.pairs(entities, "entities", MaxEntities) {
		o := p.options(entity.value, "an entity", "key", "roles", "ttl", "stale", "features")
		if o["key"] != nil {
			keys[entity.key.Value] = o["key"]
		}
		for _, role := range p.pairs(o["roles"], "roles", MaxRoles) {
			keys[role.key.Value] = role.value
		}
	}
	name := p.text(each, "each")
	if keys[name] == nil {
		p.fail(each, "%s", spelling.Unknown("entity or role", name, slices.Sorted(maps.Keys(keys))))
		return nil
	}
	key := p.roleKey(keys[name])
	if len(key) != 1 || key[0].Type == typeBool {
		p.fail(each, "the key of %s must be one string or int to be ranked; join its parts in a computed field", name)
		return nil
	} else if Index(shownFields(key[0])[1:], key[0].Name) >= 0 {
		p.fail(each, "the key of %s is %s, which the ranking sets for each item; rename the field", name, key[0].Name)
		return nil
	}
	return key[0]
}

// rankedEntities checks the entities of the shown items, and gives explore its feature.
func (p *parser) rankedEntities(r *appv1.RankSpec, o map[string]*yaml.Node) {
	request, shown := Find(p.spec.Events, r.Name), Find(p.spec.Events, ShownEvent(r.Name))
	each, perItem := EntityOf(p.spec, r.Each), 0
	for _, entity := range p.spec.Entities {
		perItem += len(Roles(shown, entity)) - len(Roles(request, entity))
	}
	switch {
	case Index(Roles(shown, each), r.Each) < 0:
		p.fail(o["each"], "the key of %s has different types; give it the same type in every event", r.Each)
	case perItem > maxItemEntities:
		p.fail(o["each"], "%d entities depend on the item of %s; at most %d may", perItem, r.Name, maxItemEntities)
	case EntityOf(p.spec, "source") != nil || EntityOf(p.spec, "shown") != nil:
		p.fail(o["each"], "a ranking uses the names source and shown; rename the entity or role that has one")
	}
	r.Explore = p.number(o["explore"], "explore", 0, 1, false)
	if r.Explore == 0 {
		return
	}
	f := &appv1.Feature{Name: Impressions(r.Name), Aggregate: appv1.Aggregate_AGGREGATE_COUNT, Event: shown.Name,
		Type: typeInt, Role: Find(each.Roles, r.Each).GetName()}
	p.addFeature(each, f, o["explore"])
}

// itemLabel turns the label of a ranked event into one of its items.
func (p *parser) itemLabel(label *appv1.LabelSpec, of *appv1.EventSpec, o map[string]*yaml.Node) {
	request := Find(p.spec.Events, cmp.Or(of.ShownBy, of.Name))
	items, sources := p.list(o["item"], "item", MaxSources), label.Sources[1:]
	if Index(p.spec.Rank, request.Name) < 0 {
		p.fail(o["item"], "item applies to the label of a list, but %s gets none; add it to rank", of.Name)
		return
	} else if len(items) != len(sources) {
		p.fail(cmp.Or(o["item"], o["by"]), "by and item need the same events, as in by: click.list, item: click.item")
		return
	}
	label.Event = ShownEvent(request.Name)
	key := Find(p.spec.Events, label.Event).Fields[len(request.Fields)]
	implicit := Find(p.spec.Events, label.Sources[0].Event)
	implicit.Fields = append(implicit.Fields, &appv1.Field{Name: LabelItemField, Type: key.Type})
	label.Sources[0].Item = LabelItemField
	for i, source := range sources {
		field, ok := strings.CutPrefix(p.text(items[i], "item"), source.Event+".")
		if !ok {
			p.fail(items[i], "item needs the field with the item's key in the event of by; write %s.FIELD", source.Event)
			continue
		}
		source.Item = p.typedField(items[i], field, Find(p.spec.Events, source.Event), "an item", keyTypes[:2]).GetName()
	}
}
