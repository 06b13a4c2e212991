package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestPathKeysExpandTheHomeDirectory(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	for _, k := range Keys() {
		if !strings.HasSuffix(k.Name, "_dir") && !strings.HasSuffix(k.Name, "_file") {
			continue
		}
		v := k.Value
		if err := v.Set("~/x"); err != nil || v.String() != "/home/ada/x" {
			t.Errorf("%s: got %s, %v", k.Name, v, err)
		}
		if err := v.Set("$HOME/x"); err == nil {
			t.Errorf("%s accepts a variable as the name of a directory", k.Name)
		}
	}
}

func TestLargeFilesStopAtTheFirstErrors(t *testing.T) {
	var unknown string
	for i := range 500 {
		unknown += fmt.Sprintf("key%d: 1\n", i)
	}
	for _, c := range []struct {
		text, want string
		problems   int
	}{
		{"join: [&a " + strings.Repeat("x", 20_000) + ":1" + strings.Repeat(",*a", 3000) + "]", "aliases expand", 1},
		{"join: [" + strings.Repeat("x,", 3000) + "]", "want HOST:PORT", 1},
		{unknown, "unknown key", maxProblems},
	} {
		_, err := Load(Sources{File: writeFile(t, t.TempDir(), c.text)})
		if got := fmt.Sprint(err); strings.Count(got, c.want) != c.problems {
			t.Errorf("%.20q: got %.300s, want %q %d times", c.text, got, c.want, c.problems)
		}
	}
}
