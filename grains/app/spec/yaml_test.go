package spec_test

import (
	"strings"
	"testing"
)

func TestProblemsNameInvisibleCharacters(t *testing.T) {
	for _, test := range [][3]string{
		{"  home", "\thome", "line 5, column 1: this is a tab"},
		{"  home", "\u00a0\u00a0home", "line 5, column 1: this is a no-break space (U+00A0)"},
		{"key: item", "key:\u00a0item", "line 8, column 14: this is a no-break space"},
		{"entities", "entities\u200b", "line 6, column 9: this is a zero-width space"},
		{"view.price", "view.\u2060price", "this is an invisible character (U+2060)"},
	} {
		_, _, err := parse(strings.Replace(rankedStore, test[0], test[1], 1))
		if err == nil || !strings.Contains(err.Error(), test[2]) {
			t.Errorf("%q: got %v, want %s", test[1], err, test[2])
		}
	}
	_, _, err := parse("\ufeff# a\u00a0comment\n" + rankedStore + "derive: {a: \"'\u00a0'\"}\nunknown: 1\n")
	if err == nil || strings.Contains(err.Error(), "this is") {
		t.Errorf("got %v, want only the unknown key", err)
	}
}
