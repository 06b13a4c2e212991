package group

import "math"

// Sum is a Kahan-Babuška sum, which SQLite uses too.
type Sum struct{ sum, lost float64 }

// Add adds a number.
func (s *Sum) Add(x float64) {
	next := s.sum + x
	if math.Abs(s.sum) > math.Abs(x) {
		s.lost += s.sum - next + x
	} else {
		s.lost += x - next + s.sum
	}
	s.sum = next
}

// From returns x minus the sum, without rounding the sum first.
func (s *Sum) From(x float64) float64 { return x - s.sum - s.lost }

// Value returns the sum.
func (s *Sum) Value() float64 {
	if math.IsInf(s.lost, 0) || math.IsNaN(s.lost) {
		return s.sum
	}
	return s.sum + s.lost
}
