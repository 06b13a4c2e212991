// Package kinds lists the kinds that run apps, and answers the questions that span several of them. Each kind has a
// package below this one; package app has the map.
package kinds

import (
	"slices"
	"sync"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/kinds/backfillkind"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/kinds/deletionkind"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/kinds/erasurekind"
	"github.com/granary-dev/granary/grains/app/kinds/faultkind"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/kinds/orderkind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/kinds/sourcekind"
	"github.com/granary-dev/granary/grains/app/kinds/tallykind"
	"github.com/granary-dev/granary/grains/app/kinds/timerkind"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/system/review"
)

// All returns the kinds that apps need.
func All() []*grains.Definition {
	own := []*grains.Definition{
		registrykind.Kind.MustDefine(), registrykind.Index.MustDefine(),
		entitykind.Kind.MustDefine(), entitykind.Combiner.MustDefine(),
		backfillkind.Kind.MustDefine(),
		deletionkind.Kind.MustDefine(),
		erasurekind.Kind.MustDefine(), erasurekind.List.MustDefine(),
		casekind.Kind.MustDefine(),
		trainerkind.Kind.MustDefine(), trainerkind.Models.MustDefine(),
		listkind.Kind.MustDefine(), listkind.Part.MustDefine(),
		tallykind.Kind.MustDefine(),
		faultkind.Kind.MustDefine(),
		orderkind.Kind.MustDefine(),
		sourcekind.Kind.MustDefine(),
		timerkind.Kind.MustDefine(), timerkind.Queue.MustDefine(),
	}
	return append(own, actorkind.Kinds(nil)...)
}

// Owned returns the kinds whose grains have the keys APP or APP/..., and are deleted with their app.
var Owned = sync.OnceValue(func() (names []string) {
	for _, k := range All() {
		if !outlastsApps(k.Name) {
			names = append(names, k.Name)
		}
	}
	return append(names, review.KindName)
})

// Hidden reports whether a kind is one of [All] that clients reach only through the app service.
func Hidden(kind string) bool {
	return outlastsApps(kind) || !app.HoldsUserData(kind) && slices.Contains(Owned(), kind)
}

func outlastsApps(kind string) bool {
	return kind == app.RegistryKind || kind == app.IndexKind || kind == app.ErasuresKind
}
