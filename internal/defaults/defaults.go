// Package defaults fills in options that a caller left unset.
package defaults

import "cmp"

// Set replaces a zero value.
func Set[T comparable](v *T, to T) { *v = cmp.Or(*v, to) }
