package plan

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Changes lists the differences of a new version from the spec before it, which may be nil.
func Changes(before *appv1.Spec, r Resolution) (changes []*appv1.Change) {
	type id struct{ item, name string }
	old, kept := map[id]string{}, map[id]bool{}
	before, formerNames := withNewNames(before, r.Version.Spec)
	for _, c := range items(before) {
		old[id{c.Item, c.Name}] = c.Detail
	}
	for _, c := range items(r.Version.Spec) {
		if former := formerNames[c.Name]; former != "" && c.Item == "entity" {
			c.Detail = "renamed from " + former + ", " + c.Detail
		}
		detail, existed := old[id{c.Item, c.Name}]
		kept[id{c.Item, c.Name}], c.Backfill = true, (c.Item == "feature" || c.Item == "label" || c.Item == "alias") &&
			slices.Contains(r.Backfilled, c.Name)
		if c.Action = "add"; existed {
			c.Action = "change"
		}
		if !existed || detail != c.Detail || c.Backfill {
			changes = append(changes, c)
		}
	}
	for _, c := range items(before) {
		if !kept[id{c.Item, c.Name}] {
			c.Action, changes = "remove", append(changes, c)
		}
	}
	return changes
}

// withNewNames returns a spec, which may be nil, with the names that its entities have in the next one. It also maps
// each changed name to the former one.
func withNewNames(before, next *appv1.Spec) (*appv1.Spec, map[string]string) {
	before, formerNames := proto.CloneOf(before), map[string]string{}
	for _, e := range before.GetEntities() {
		if successor := FindByGrainName(next.Entities, GrainName(e)); successor != nil && successor.Name != e.Name {
			formerNames[successor.Name], e.Name = e.Name, successor.Name
		}
	}
	return before, formerNames
}

func items(s *appv1.Spec) (all []*appv1.Change) {
	add := func(item, name string, details ...string) {
		details = slices.DeleteFunc(details, func(d string) bool { return strings.HasSuffix(d, ": ") })
		all = append(all, &appv1.Change{Item: item, Name: name, Detail: spec.OneLine(strings.Join(details, ", "))})
	}
	length := func(micros int64) string {
		if micros == 0 {
			return ""
		}
		return spec.FormatMicros(micros)
	}
	for _, e := range s.GetEvents() {
		if e.Implicit || e.ShownBy != "" {
			continue
		}
		if e.Timer != nil {
			add("event", e.Name, spec.DescribeTimer(e)...)
			continue
		}
		add("event", e.Name, "id: "+e.Id, "time: "+e.Time, "owner: "+e.Owner,
			"store: "+textIf(!e.StoreDeclared && e.Parent == "", "all"), "replaces: "+textIf(e.Replaces, "true"),
			"each: "+spec.DescribeEach(e))
		for _, f := range e.Fields {
			if f.Origin != 0 { // the parent lists it
				continue
			}
			add("field", e.Name+"."+f.Name, spec.FieldType(f), "from: "+strings.Join(f.From, " or "),
				"value: "+f.Value, "required: "+textIf(f.Required && f.RequiredBy == "", "true"))
		}
		for _, a := range e.Aliases {
			add("alias", e.Name+"."+a.Field, "of: "+a.Of, "id: "+a.Id, "where: "+a.Where)
		}
	}
	for _, a := range s.GetActors() {
		add("actor", a.Name, spec.DescribeActor(a)...)
	}
	for _, e := range s.GetEndpoints() {
		add("endpoint", e.Name, "url: "+e.Url, "timeout: "+length(e.TimeoutMicros))
	}
	for _, source := range s.GetSources() {
		add("source", source.Name, spec.DescribeSource(source)...)
	}
	for _, l := range s.GetLists() {
		details := []string{"type: " + cmp.Or(textIf(l.Cidr, "cidr"), "string"),
			"ignore_case: " + textIf(l.IgnoreCase, "true")}
		for _, c := range l.Columns {
			details = append(details, c.Name+": "+spec.FieldType(c))
		}
		add("list", l.Name, details...)
	}
	for _, e := range s.GetEntities() {
		add("entity", e.Name, "key: "+spec.DescribeKey(e), "ttl: "+length(e.TtlMicros),
			"stale: "+length(e.StaleMicros))
		for _, f := range e.Features {
			add("feature", e.Name+"."+f.Name, spec.Describe(f))
		}
	}
	for _, d := range s.GetDerived() {
		add("derive", d.Name, d.Expression)
	}
	for _, l := range s.GetLabels() {
		details := []string{"of: " + l.Event}
		for _, source := range l.Sources[1:] {
			details = append(details, "by: "+source.Event+"."+source.Field, "item: "+source.Item, "value: "+source.Value,
				"where: "+source.Where, "amount: "+source.Amount)
		}
		add("label", l.Name, append(details, "otherwise: "+textIf(l.OtherwiseFalse, "false"),
			"after: "+length(l.AfterMicros), "running: "+textIf(l.Running, "true"), "unless: "+l.Unless)...)
	}
	for _, m := range s.GetModels() {
		add("model", m.Name, "learn: "+m.Label, "file: "+m.File, "digest: "+m.Digest,
			"inputs: "+textIf(!m.AllInputs, strings.Join(m.Inputs, " ")), "shadow: "+textIf(m.Shadow, "true"),
			"pin: "+textIf(m.Pin != 0, strconv.Itoa(int(m.Pin))))
	}
	for _, r := range s.GetRank() {
		add("rank", r.Name, spec.DescribeRank(r)...)
	}
	for _, d := range s.GetDecide() {
		add("decide", d.Name, "order: "+strings.Join(spec.Names(d.Rules), " "), "otherwise: "+d.Otherwise,
			"blocked: "+textIf(d.Blocked != spec.DefaultBlocked, d.Blocked),
			"allowed: "+textIf(d.Allowed != d.Otherwise, d.Allowed),
			"stops: "+textIf(d.HasStops, "["+strings.Join(d.Stops, ", ")+"]"),
			"holdout: "+textIf(d.Holdout > 0, strconv.FormatFloat(d.Holdout, 'g', -1, 64)),
			"amount: "+d.Amount, "costs: "+describeCosts(d.Costs), "show: "+strings.Join(d.Show, " "))
		for _, r := range d.Rules {
			add("rule", d.Name+"."+r.Name, "when: "+r.When, "then: "+spec.Effect(r), "shadow: "+textIf(r.Shadow, "true"))
		}
	}
	return all
}

func textIf(set bool, text string) string {
	if set {
		return text
	}
	return ""
}
