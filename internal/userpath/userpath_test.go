package userpath

import (
	"os"
	"testing"
)

func TestExpand(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOME", "/home/ada")
	if err := os.MkdirAll("~/old", 0o700); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"~/data": "/home/ada/data", "~/old": "~/old", "a/~/b": "a/~/b", "./~/data": "./~/data", "~bob/data": "",
		"$HOME/data": "",
	} {
		if got, err := Expand(path); got != want || (err != nil) != (want == "") {
			t.Errorf("Expand(%q) = %q, %v; want %q", path, got, err, want)
		}
	}
	t.Setenv("HOME", "")
	if got, err := Expand("~/data"); err == nil {
		t.Errorf("expanded to %q without a home directory", got)
	}
}
