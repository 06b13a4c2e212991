package backtest

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var seed = maphash.MakeSeed()

// ruling is what the lists and live rules made of an event. It is zero for an event without a decision.
type ruling struct {
	outcome, rule, listed string
	// matched has the names of the rules, separated by spaces.
	matched string
}

func (r ruling) matches(rule string) bool { return slices.Contains(strings.Fields(r.matched), rule) }

// verdict is as much of a decision as a comparison needs.
type verdict struct {
	ruling
	fingerprints
	// untrained says that a rule lacked its model.
	untrained bool
}

// fingerprints are hashes of the live scores and of the lookups in lists.
type fingerprints struct{ scores, lookups uint64 }

func verdictOf(d *appv1.Decision) verdict {
	v := verdict{ruling: ruling{d.GetOutcome(), d.GetRule(), d.GetListed(), strings.Join(d.GetMatched(), " ")}}
	v.untrained = len(d.GetUntrained()) > 0
	for _, s := range d.GetScores() {
		if !s.Shadow && s.Value != nil {
			v.scores += maphash.String(seed, s.Model) * maphash.Comparable(seed, *s.Value)
		}
	}
	for _, l := range d.GetLookups() {
		encoded, _ := l.MarshalVT() // it cannot fail
		v.lookups += maphash.Bytes(seed, encoded)
	}
	return v
}

func (v *verdict) encode() extsort.Record {
	r := extsort.Record{}.Text(v.outcome).Text(v.rule).Text(v.listed).Text(v.matched)
	untrained := int64(0)
	if v.untrained {
		untrained = 1
	}
	return r.Int(int64(v.scores)).Int(int64(v.lookups)).Int(untrained)
}

func decodeVerdict(r extsort.Record) (*verdict, error) {
	return &verdict{ruling{r.NextText(), r.NextText(), r.NextText(), r.NextText()},
		fingerprints{uint64(r.NextInt()), uint64(r.NextInt())}, r.NextInt() == 1}, nil
}
