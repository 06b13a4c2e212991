// Package paging reads listings that the API returns in pages.
package paging

import (
	"errors"
	"fmt"
	"iter"
)

// ErrRepeatedToken ends a listing that would otherwise never end.
var ErrRepeatedToken = errors.New("the node returned the same page token twice")

// All yields the items of a listing in order, and ends after an error. It fetches a page only once the previous one is
// used up. The first token is empty, and so is the one after the last page.
func All[T any](fetch func(token string) (items []T, next string, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		for token := ""; ; {
			items, next, err := fetch(token)
			if err != nil {
				yield(none, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			switch next {
			case "":
				return
			case token:
				yield(none, fmt.Errorf("%w (%q)", ErrRepeatedToken, next))
				return
			}
			token = next
		}
	}
}

// Collect returns the items of [All], up to an error.
func Collect[T any](fetch func(token string) (items []T, next string, err error)) (all []T, _ error) {
	for item, err := range All(fetch) {
		if err != nil {
			return all, err
		}
		all = append(all, item)
	}
	return all, nil
}
