package lives_test

import (
	"fmt"
	"slices"
	"strings"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

// includeCopiedKeys gives some lives features that take the key of a device as their value.
func (g *generator) includeCopiedKeys() {
	if !g.uses["erasure/keys"] || g.uses["rekey"] {
		return
	}
	for _, shape := range []string{"distinct:pay.device", "distinct:pay.device", "last:pay.device", "top:pay.device"} {
		g.shapes = append(g.shapes, parseShape(shape))
	}
}

func (g *generator) erase(entity string) {
	g.addErasure(model.Erasure{Entity: entity, Key: g.key(entity)})
}

// eraseAnyKey mostly takes a key that owns few events. It may go on to say that the key was a person's.
func (g *generator) eraseAnyKey() {
	entity := pick(g, "device", "device", "card")
	e := model.Erasure{Entity: entity, Key: g.key(entity)}
	if g.uses["rekey"] { // the model does not track the generations of a person's other keys
		g.addErasure(e)
		return
	}
	for _, e.Person = range pick(g, []bool{false}, []bool{false}, []bool{true}, []bool{false, true}) {
		g.addErasure(e)
	}
}

func (g *generator) addErasure(e model.Erasure) {
	text := fmt.Sprint("erase ", e.Entity, " ", e.Key)
	if e.Person {
		text += " with owners"
	}
	g.add(text, func(r *run) { r.erase(e) })
}

func (r *run) erase(e model.Erasure) {
	if r.anyVersion(1, misfilesCharges) || r.model.MayTakeEqualText(r.app(), e) {
		return
	}
	r.settleEntities()
	a := r.app()
	res := must(r.apps().DeleteEntity(r.ctx, &appv1.DeleteEntityRequest{App: "a", Entity: a.Name(e.Entity),
		Key: model.KeyText(e.Key, a.Rekeyed[e.Entity]), WithOwners: e.Person}))
	erased, redacted := r.model.Erase(a, e)
	r.checkEventCounts("erased", res.Erased, erased)
	r.checkEventCounts("redacted", res.Redacted, redacted)
	for _, grain := range res.Owners {
		r.deleteUnused(grain)
	}
	if r.punctual || a.ShopsExpire { // a clock jump does not age the erased records in the node's cache
		r.restart(r.ctx, false)
	}
}

func (r *run) checkEventCounts(what string, got map[string]uint32, records []*model.Record) {
	want := map[string]int{"pay": 0, "login": 0}
	for _, record := range records {
		want[record.Type]++
	}
	for event, count := range sorted(want) {
		r.compare("erasure", fmt.Sprintf("the number of %s %s events", what, event), int(got[event]), model.Exactly(count))
	}
}

// deleteUnused takes a grain that was deleted with a person.
func (r *run) deleteUnused(grain string) {
	for _, entity := range model.Entities {
		_, text, found := strings.Cut(grain, entity+"/")
		if key := 1 + slices.Index(r.keys(entity), text); found {
			r.compare("erasure", "whether only the person has used "+grain, r.model.DeleteUnused(r.app(), entity, key),
				model.Exactly(true))
		}
	}
}

// checkStoredKeys checks that payments have lost the erased keys, and no other. It returns their rows by id.
func (r *run) checkStoredKeys() map[string]readings {
	const reader = "keys of events"
	payments := r.model.Stored("pay")
	rows := r.match(reader, r.query("SELECT * FROM a_pay"), payments)
	for _, p := range payments {
		for _, field := range []string{"card", "recipient", "device"} {
			for _, rekeyed := range []bool{false, true} {
				member := model.KeyField(field, rekeyed)
				r.compare(reader, member+" of "+p.ID, rows[p.ID].get(member).Value, p.Member(field, rekeyed))
			}
		}
		r.compare(reader, "shop of "+p.ID, rows[p.ID].get("shop").Value, p.Member("shop", false))
		r.compare(reader, "town of "+p.ID, rows[p.ID].get("town").Value, model.Exactly(p.Town))
	}
	return rows
}
