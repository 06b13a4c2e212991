package lives

import (
	"iter"
	"slices"
)

// Allowed yields the values that the manual allows, which is usually one. Each is nil, a float64, a string or
// Unspecified.
type Allowed = iter.Seq[any]

// Unspecified stands for any value.
type Unspecified struct{}

// Exactly allows one value.
func Exactly(value any) Allowed { return slices.Values([]any{value}) }

// choices has one combination of answers to the questions that the manual leaves open.
type choices struct{ made []choice }

type choice struct {
	question string
	about    Tick
	answer   bool
}

// choose answers a question, in the same way throughout one computation.
func (c *choices) choose(question string, about Tick) bool {
	for _, made := range c.made {
		if made.question == question && made.about == about {
			return made.answer
		}
	}
	c.made = append(c.made, choice{question: question, about: about})
	return false
}

// advance moves to the next combination, if there is one.
func (c *choices) advance() bool {
	for i, made := range slices.Backward(c.made) {
		if !made.answer {
			c.made = c.made[:i+1]
			c.made[i].answer = true
			return true
		}
	}
	return false
}

// either computes a value for each combination of answers.
func either[T any](compute func(*choices) T) iter.Seq[T] {
	return func(yield func(T) bool) {
		c := &choices{}
		for more := true; more; more = c.advance() {
			if !yield(compute(c)) {
				return
			}
		}
	}
}
