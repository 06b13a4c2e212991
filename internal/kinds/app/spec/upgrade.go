package spec

import (
	"slices"
	"strings"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// HasNewKeys reports whether a file uses something that version 1 of the app kinds would ignore or cannot run.
func HasNewKeys(s *appv1.Spec) bool {
	return s.Edition > 1 || s.Extended || len(s.Lists) > 0 || len(s.Rank) > 0 ||
		slices.ContainsFunc(s.Events, isNewEvent) ||
		slices.ContainsFunc(s.Entities, isNewEntity) ||
		slices.ContainsFunc(s.Decide, isNewDecision)
}

// HasCorrectionKeys reports whether a file uses something that version 2 of the entity kind would ignore.
func HasCorrectionKeys(s *appv1.Spec) bool {
	return hasExperimentKeys(s) ||
		slices.ContainsFunc(s.Events, (*appv1.EventSpec).GetStoreDeclared) ||
		slices.ContainsFunc(s.Events, (*appv1.EventSpec).GetReplaces) ||
		slices.ContainsFunc(s.Entities, hasShopFeature) ||
		slices.ContainsFunc(s.Rank, isShopRanking) ||
		slices.ContainsFunc(s.Models, func(m *appv1.ModelSpec) bool { return m.Pin != 0 })
}

// HasLifeKeys reports whether a file uses something that version 3 of the entity kind would ignore.
func HasLifeKeys(s *appv1.Spec) bool {
	return hasFeature(s, (*appv1.Feature).GetDecided) ||
		slices.ContainsFunc(s.Labels, func(l *appv1.LabelSpec) bool { return isLifeLabel(s, l) })
}

// HasEventTimeKeys reports whether a file uses something that version 4 of the entity kind would ignore.
func HasEventTimeKeys(s *appv1.Spec) bool {
	isNew := func(f *appv1.Feature) bool { return f.AheadMicros != nil || f.SessionMicros != 0 || f.Since != "" }
	return hasFeature(s, isNew) || slices.ContainsFunc(s.Events, func(e *appv1.EventSpec) bool { return e.Parent != "" })
}

// HasCheckoutKeys reports whether a file uses a key for charges, costs or providers that release 0.6.0 would ignore.
func HasCheckoutKeys(s *appv1.Spec) bool {
	return len(AliasedEvents(s)) > 0 || HasLabelUnless(s) || hasCostKeys(s) ||
		slices.ContainsFunc(s.Sources, isCheckoutSource)
}

// HasMerchandisingKeys reports whether a ranking has pins or a share of 0, which release 0.5.0 would ignore.
func HasMerchandisingKeys(s *appv1.Spec) bool {
	isOff := func(v *appv1.Variant) bool { return v.Share == 0 }
	return slices.ContainsFunc(s.Rank, func(r *appv1.RankSpec) bool {
		return r.Pin != "" || HasShares(r) && slices.ContainsFunc(r.Variants, isOff)
	})
}

// HasProductKeys reports whether a ranking has a product, takes keys from a member, or has a mapping in exclude.
// Release 0.6.0 cannot run those.
func HasProductKeys(s *appv1.Spec) bool {
	return slices.ContainsFunc(s.Rank, func(r *appv1.RankSpec) bool {
		isMember := func(name string) bool {
			field, member, _ := strings.Cut(name, ".")
			return Index(Find(Find(s.Events, r.Name).GetFields(), field).GetMembers(), member) >= 0
		}
		isSeeded := func(e *appv1.RankSource) bool { return e.Seeds != "" }
		return r.Product != "" || slices.ContainsFunc(KeysOf(r), isMember) || slices.ContainsFunc(Exclusions(r), isSeeded)
	})
}

func hasShopFeature(e *appv1.EntitySpec) bool {
	return slices.ContainsFunc(e.Features, func(f *appv1.Feature) bool {
		return f.Damped || f.Field.GetType() == typeList
	})
}

func isShopRanking(r *appv1.RankSpec) bool {
	return len(r.AtMost) > 0 || slices.ContainsFunc(r.Sources, (*appv1.RankSource).GetCurrent)
}

func isNewEvent(e *appv1.EventSpec) bool {
	return slices.ContainsFunc(e.Fields, func(f *appv1.Field) bool {
		return f.Required || len(f.From) > 0 || f.Value != "" || f.Type == typeList
	})
}

func isNewEntity(e *appv1.EntitySpec) bool {
	return len(e.Roles) > 0 || e.Generation > 0 || slices.ContainsFunc(e.Features, func(f *appv1.Feature) bool {
		return OfDecisions(f) || f.By != "" || f.N > shortList || f.Aggregate == appv1.Aggregate_AGGREGATE_FIRST
	})
}

func isNewDecision(d *appv1.DecideSpec) bool {
	return d.HasStops || d.Holdout > 0 || HasPoints(d) || d.Amount != "" || len(d.Show) > 0
}
