package grainstest

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains"
)

func TestEvaluateMustNotChangeTheState(t *testing.T) {
	for _, changes := range []bool{false, true} {
		handler := grains.OnRead(
			func(string, *word) []grains.Lookup { return nil },
			func(_ *grains.Reader, s *words, e *word) (*word, error) {
				if changes {
					s.Paths = append(s.Paths, "lost in a replay")
				}
				return e, nil
			},
			func(t *grains.Turn, s *words, _, value *word) error { return honest(t, s, value) })
		kind := grains.Kind[*words]{Name: "words", Version: 1, Handlers: grains.Handlers[*words]{handler}}
		err := Suite{Kind: kind.MustDefine()}.Examine([]Event{{Message: &word{Value: "a"}}, {Message: &word{Value: "b"}}})
		if (err != nil) != changes || changes && !strings.HasPrefix(err.Error(), "replay: event 1") {
			t.Errorf("evaluate changes the state: %v; error: %v", changes, err)
		}
	}
}
