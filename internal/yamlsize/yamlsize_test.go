package yamlsize

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestCheck(t *testing.T) {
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
	} {
		var document yaml.Node
		if err := yaml.Unmarshal([]byte(c[0]), &document); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(Check(&document)); !strings.Contains(got, c[1]) {
			t.Errorf("%.40q: got %s, want %s", c[0], got, c[1])
		}
	}
}
