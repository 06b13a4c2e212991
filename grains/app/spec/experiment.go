package spec

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Shares are computed in whole parts, so that two spellings of a split are equal.
const (
	shareParts = 1_000_000
	minShare   = 0.001
)

// shares gives each variant its share.
func (p *parser) shares(r *appv1.RankSpec, n *yaml.Node) {
	if n == nil {
		return
	}
	if len(r.Variants) < 2 {
		p.fail(n, "shares needs several variants; name them in score, as in {control: source.score, learnt: ctr}")
		return
	}
	before, rest := len(p.problems), float64(shareParts)
	parts := map[*appv1.Variant]float64{}
	for _, def := range p.pairs(n, "shares", MaxVariants) {
		v := lookup(&p.reader, def.key, "variant", def.key.Value, r.Variants)
		parts[v] = math.Round(p.number(def.value, "a share", 0, 1, false) * shareParts)
		if parts[v] > 0 && parts[v] < minShare*shareParts {
			p.fail(def.value, "a share must be 0, or at least %v", minShare)
		}
		rest -= parts[v]
	}
	others, sum := float64(len(r.Variants)-len(parts)), (shareParts-rest)/shareParts
	switch {
	case len(p.problems) > before:
	case others == 0 && rest != 0:
		p.fail(n, "the shares add up to %v instead of 1; leave one variant out to give it the rest", sum)
	case rest < others*(minShare*shareParts):
		p.fail(n, "the shares add up to %v; leave at least %v for each other variant, or give it 0", sum, minShare)
	}
	for _, v := range r.Variants {
		part, given := parts[v]
		if !given {
			part = math.Round(rest / others)
		}
		v.Share = part / shareParts
	}
}

// HasShares reports whether a ranking's variants have shares of their own.
func HasShares(r *appv1.RankSpec) bool { return hasShares(r.Variants) }

type shared interface{ GetShare() float64 }

func hasShares[V shared](variants []V) bool {
	return slices.ContainsFunc(variants, func(v V) bool { return v.GetShare() != 0 })
}

// ShareOf returns the share of one of an experiment's variants.
func ShareOf[V shared](variants []V, i int) float64 {
	if hasShares(variants) {
		return variants[i].GetShare()
	}
	return 1 / float64(len(variants))
}

func describeShares(r *appv1.RankSpec) string {
	if !HasShares(r) {
		return ""
	}
	var shares []string
	for _, v := range r.Variants {
		shares = append(shares, fmt.Sprint(v.Name, ": ", v.Share))
	}
	return "{" + strings.Join(shares, ", ") + "}"
}

// labelAmounts reads an EVENT.FIELD for some of the events of by.
func (p *parser) labelAmounts(label *appv1.LabelSpec, amounts *yaml.Node) {
	for _, n := range p.list(amounts, "amount", MaxSources) {
		event, field, hasField := strings.Cut(p.text(n, "amount"), ".")
		sources := label.Sources[1:]
		i := slices.IndexFunc(sources, func(s *appv1.LabelSource) bool { return s.Event == event && s.Amount == "" })
		if i < 0 || !hasField {
			p.fail(n, "amount needs one field of an event of by, as in by: refund.payment, amount: refund.cents")
			continue
		}
		sources[i].Amount = p.typedField(n, field, Find(p.spec.Events, event), "an amount", amountTypes).GetName()
	}
}

// HasAmount reports whether a label counts money.
func HasAmount(label *appv1.LabelSpec) bool {
	return slices.ContainsFunc(label.Sources, func(s *appv1.LabelSource) bool { return s.Amount != "" })
}
