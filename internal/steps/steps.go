// Package steps divides a long computation, so that its owner can pause it.
//
// Invariant: the result does not depend on the pauses.
package steps

import "slices"

// smallSteps is how many comparisons or records make one step. They take well under a millisecond.
const smallSteps = 256

// Counter calls a function between the steps of a computation. The zero value calls none.
type Counter struct {
	// Yield may block.
	Yield func()
	small int
}

// Step ends a step.
func (c *Counter) Step() {
	c.small = 0
	if c.Yield != nil {
		c.Yield()
	}
}

// Small counts work that is too short to be a step by itself.
func (c *Counter) Small() {
	c.small++
	if c.small == smallSteps {
		c.Step()
	}
}

// Sort is [slices.SortFunc] in steps.
func Sort[T any](c *Counter, values []T, compare func(a, b T) int) {
	slices.SortFunc(values, func(a, b T) int {
		c.Small()
		return compare(a, b)
	})
}
