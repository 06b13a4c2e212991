package yamlfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	laughs := "a0: &a0 []\n"
	for i := range 70 {
		laughs += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	long := "[&a " + strings.Repeat("x", 20_000)
	for _, c := range [][2]string{
		{long + strings.Repeat(", *a", 50) + "]", "<nil>"},
		{"&a {<<: *a}", "<nil>"},
		{long + ",\n" + strings.Repeat("*a, ", 60) + "]", "line 2: aliases expand"},
		{laughs, "aliases expand"},
		{strings.Repeat("k: 1\n", maxKeys+1), "more than 1000 keys"},
		{"---\n# none\n---\na: 1\n---\n", "<nil>"},
		{"a: 1\n---\nb: 2", "line 2: a second document"},
		{"a:\n  b: 1\n  c: 2\n d: 3\ne: 4\n", "line 4: invalid YAML: did not find expected key"},
		{"a: 1\nb: *c\nd: 2\n", "line 2: invalid YAML: unknown anchor"},
		{strings.Repeat("#\n", maxSearched) + "a: b: c", fmt.Sprintf("line %d: invalid YAML", maxSearched+1)},
	} {
		_, err := Parse(c[0])
		if got := fmt.Sprint(err); !strings.Contains(got, c[1]) {
			t.Errorf("%.40q: got %s, want %s", c[0], got, c[1])
		}
	}
}

func TestUnmarshal(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "0 <nil>",
		"---\n---\nn: 1\n---\n": "1 <nil>",
		"n: 1\nm: 2":            "1 line 2: unknown key m",
		"n: 1\nn: 2":            `0 line 2: mapping key "n" already defined at line 1`,
	} {
		var out struct{ N int }
		err := Unmarshal(text, &out)
		if got := fmt.Sprint(out.N, " ", err); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
