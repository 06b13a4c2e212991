package paging

import (
	"errors"
	"io"
	"slices"
	"testing"
)

func TestAll(t *testing.T) {
	for _, c := range []struct {
		name  string
		next  map[string]string // the page at a token holds that token
		limit int
		want  []string
		err   error
	}{
		{"complete", map[string]string{"": "a", "a": "b", "b": ""}, 9, []string{"", "a", "b"}, nil},
		{"stopped", map[string]string{"": "a", "a": "missing"}, 2, []string{"", "a"}, nil},
		{"failed", map[string]string{"": "missing"}, 9, []string{""}, io.EOF},
		{"repeated", map[string]string{"": "a", "a": "a"}, 9, []string{"", "a"}, ErrRepeatedToken},
	} {
		var got []string
		var failure error
		for item, err := range All(func(token string) ([]string, string, error) {
			if next, ok := c.next[token]; ok {
				return []string{token}, next, nil
			}
			return []string{"ignored"}, "", io.EOF
		}) {
			failure = err
			if err == nil {
				got = append(got, item)
			}
			if len(got) == c.limit {
				break
			}
		}
		if !slices.Equal(got, c.want) || !errors.Is(failure, c.err) {
			t.Errorf("%s: got %q, %v; want %q, %v", c.name, got, failure, c.want, c.err)
		}
	}
}
