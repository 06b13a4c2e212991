package lives_test

import (
	"fmt"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

// edit applies a changed file.
func (g *generator) edit(text string, change func(*model.App)) {
	g.add("apply: "+text, func(r *run) {
		change(&r.draft)
		r.apply()
	})
	g.maybeSettle()
}

// maybeSettle lets the next steps meet the backfill in some cases.
func (g *generator) maybeSettle() {
	if g.chance(0.6) {
		g.add("wait for the activation", (*run).settle)
	}
}

func (r *run) apply() {
	if r.newest > 0 && r.draft.TimerEdit != r.app().TimerEdit {
		r.applyTimerEdit()
	} else {
		r.applyDraft()
	}
}

func (r *run) applyDraft() {
	hadList := r.newest > 0 && r.app().HasList()
	req := &appv1.ApplyAppRequest{Source: r.draft.File(), Scripts: r.draft.Scripts(), Confirm: true}
	res := must(r.apps().ApplyApp(r.ctx, req))
	r.newest = res.Version
	r.versions[r.newest] = new(r.draft.Clone())
	r.model.Apply(r.app())
	if r.app().HasList() && !hadList {
		r.loadNewList()
	}
}

// settle waits until the newest version serves complete values.
func (r *run) settle() {
	if !r.model.Editing {
		return
	}
	await("the backfill", func() bool {
		a := must(r.apps().GetApp(r.ctx, &appv1.GetAppRequest{App: "a"})).App
		return a.Pending == nil && len(a.CatchingUp) == 0
	})
	time.Sleep(time.Second) // the age of a node's copy of the app
	r.settled = r.newest
	r.model.Activate()
}

// anyVersion reports whether a version from some number on meets a condition.
func (r *run) anyVersion(from uint32, meets func(*model.App) bool) bool {
	for number, a := range r.versions {
		if number >= from && meets(a) {
			return true
		}
	}
	return false
}

// settleEntities waits if the name or the key of an entity is about to change.
func (r *run) settleEntities() {
	for _, entity := range model.Entities {
		differs := func(a *model.App) bool {
			return a.Renamed[entity] != r.app().Renamed[entity] || a.Rekeyed[entity] != r.app().Rekeyed[entity]
		}
		if r.anyVersion(r.settled, differs) {
			r.settle()
		}
	}
}

func (g *generator) addFeatures() {
	for range 1 + g.IntN(3) {
		g.draftFeature(pick(g, model.Entities...))
	}
	g.edit("the file", func(*model.App) {})
}

func (g *generator) changeFeature() {
	name, over, unless := pick(g, g.features...), g.window(), g.unless()
	g.edit(fmt.Sprintf("%s is over %s, and if possible unless %q", name, over, unless), func(a *model.App) {
		f, ok := a.Features[name]
		if !ok {
			return
		}
		f.Over = over
		if g.takesUnless(f) {
			f.Unless = unless
		}
		a.Features[name] = f
	})
}

func (g *generator) removeFeature() {
	name := pick(g, g.features...)
	g.edit("remove "+name, func(a *model.App) { delete(a.Features, name) })
}

func (g *generator) renameFeature() {
	from, to := pick(g, g.features...), g.name("f")
	g.features = append(g.features, to)
	g.edit("rename "+from+" to "+to, func(a *model.App) {
		if f, ok := a.Features[from]; ok {
			a.Features[to] = f
			delete(a.Features, from)
		}
	})
}

// editEntity keeps a new name and a new key in separate versions, because both at once make another entity.
func (g *generator) editEntity(text string, change func(*model.App)) {
	g.add("apply: "+text, func(r *run) {
		r.settleEntities()
		change(&r.draft)
		r.apply()
	})
	g.maybeSettle()
}

func (g *generator) renameEntity() {
	entity := pick(g, "card", "device")
	g.editEntity("rename the "+entity, func(a *model.App) { a.Renamed[entity] = !a.Renamed[entity] })
}

func (g *generator) rekey() {
	entity := pick(g, "card", "device")
	g.editEntity("switch the key of the "+entity, func(a *model.App) { a.Rekeyed[entity] = !a.Rekeyed[entity] })
}

func (g *generator) changeLimit() {
	limit := 500 + g.IntN(450)
	g.edit(fmt.Sprint("decline above ", limit), func(a *model.App) { a.Limit = limit })
}

func (g *generator) relabel() {
	g.edit("switch whether a failure is final", func(a *model.App) { a.FinalFailures = !a.FinalFailures })
}

func (g *generator) correctPath() {
	g.edit("correct the path of dispute.pay", func(a *model.App) { a.WrongPath = false })
}

func (g *generator) changeFormula() {
	factor := 2 + g.IntN(3)
	g.edit(fmt.Sprintf("fee is cents * %d + 1", factor), func(a *model.App) { a.FeeFactor = factor })
}

func (g *generator) changeOwner() {
	g.edit("switch whether the device is named as the owner", func(a *model.App) { a.DeviceOwns = !a.DeviceOwns })
}

func (g *generator) rollback() {
	g.add("roll back one version", func(r *run) {
		if r.newest > 1 {
			r.draft = r.versions[r.newest-1].Clone()
			r.apply()
		}
	})
	g.maybeSettle()
}

func (g *generator) rebuild() {
	g.add("rebuild the app", func(r *run) {
		r.settle()
		res := must(r.apps().RebuildApp(r.ctx, &appv1.RebuildAppRequest{App: "a"}))
		r.versions[res.Version] = new(r.app().Clone())
		r.newest = res.Version
		r.model.Rebuild()
	})
	g.maybeSettle()
}
