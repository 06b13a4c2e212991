package ranking

import (
	"cmp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
)

// maxPins rows are read for each list.
const maxPins = 100

func (w *ranking) isBlocked(key string) bool { return w.lists.Blocks(w.Ranker, key) }

// failsAs returns the key to report if the filter lacks a value. A pinned key without values is usually mistyped.
func (c *candidate) failsAs() string {
	if c.pin > 0 {
		return "pin"
	}
	return "where"
}

// markPins names the pinned keys as candidates. It reports a row that it cannot use.
func (w *ranking) markPins() {
	declared := spec.PinList(w.Version.Spec, w.RankSpec)
	if declared == nil || w.lists == nil {
		return
	}
	list, isSet := w.lists.Table(declared.Name)
	if !isSet {
		return
	}
	if list == nil || list.List.GetRows() > maxPins {
		note(&w.out.Failed, "pin")
		return
	}
	format := plan.ListFormat{Declared: declared, Stored: list.List.Spec}
	for row := range list.After("") {
		position, _ := format.Values(row)[spec.Position].(int64)
		if position < 1 {
			note(&w.out.Failed, "pin")
			continue
		}
		c := w.find(table.FormatKey(row.Key))
		c.pin, c.source = position, spec.PinSource
	}
}

// reservePins moves the pinned candidates that pass the filter to pinned. They take their share of at_most first.
func (w *ranking) reservePins() {
	w.markPins()
	var batch []*candidate
	for i := 0; w.Pin != "" && i < len(w.candidates); i++ {
		if c := &w.candidates[i]; c.pin > 0 && !c.excluded && !w.isOnEarlierPage(c.key) {
			batch = append(batch, c)
		}
	}
	if batch == nil {
		return
	}
	w.examine(batch)
	w.pinned, w.passed = w.passed, nil
	slices.SortFunc(w.pinned, func(a, b *choice) int {
		return cmp.Or(cmp.Compare(a.pin, b.pin), strings.Compare(a.key, b.key))
	})
	for _, c := range w.pinned {
		for _, g := range c.groups {
			w.counts[g.hash]++
		}
	}
}

// nextPin returns the first pinned candidate that waits for a position up to the given one, or nil.
func (w *ranking) nextPin(position int64) *choice {
	for _, c := range w.pinned {
		if !c.placed && c.pin <= position {
			return c
		}
	}
	return nil
}
