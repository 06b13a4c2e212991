package backtest

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
)

// total sums up events. Scaled has their amounts as whole numbers, so that the order of the events does not matter.
type total struct{ Events, Scaled, Squares float64 }

func totalOf(p price) total {
	return total{1, math.Round(p.amount * plan.AmountScale), p.amount * p.amount}
}

func (t total) amount() float64 { return t.Scaled / plan.AmountScale }

func (t total) plus(other total) total {
	return total{t.Events + other.Events, t.Scaled + other.Scaled, t.Squares + other.Squares}
}

// table groups events by a key. The fields of keys are exported for encoding/gob.
type table[K comparable] map[K]*total

func (t table[K]) add(key K, more total) {
	if sum := t[key]; sum != nil {
		*sum = sum.plus(more)
	} else {
		t[key] = new(more)
	}
}

func (t table[K]) get(key K) total {
	if sum := t[key]; sum != nil {
		return *sum
	}
	return total{}
}

func (t table[K]) merge(other table[K]) {
	for key, sum := range other {
		t.add(key, *sum)
	}
}

// sorted has a fixed order, so that the rounding errors of a report are the same in each run.
func (t table[K]) sorted() iter.Seq2[K, total] {
	keys := map[string]K{}
	for key := range t {
		keys[fmt.Sprintf("%+v", key)] = key
	}
	texts := slices.Sorted(maps.Keys(keys))
	return func(yield func(K, total) bool) {
		for _, text := range texts {
			if !yield(keys[text], *t[keys[text]]) {
				return
			}
		}
	}
}
