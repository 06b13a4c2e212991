//go:build unix

package eval

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli"
)

func TestCheckOutputs(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.WriteFile("in", []byte("data"), 0o600), os.WriteFile("piped", []byte("data"), 0o600),
		os.WriteFile("old", []byte("data"), 0o600), os.Symlink("in", "link"), os.Symlink("new", "dangling"))
	stdin, openErr := os.Open("piped")
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	for paths, want := range map[[2]string]string{
		{"new", "old"}:           "<nil>",
		{os.DevNull, os.DevNull}: "<nil>",
		{"", "link"}:             "--b would overwrite the input in",
		{"piped", ""}:            "--a would overwrite the standard input",
		{"dangling", "./new"}:    "--b would overwrite the file of --a",
		{"new", "absent/new"}:    "cannot write the file of --b",
		{".", ""}:                "cannot write the file of --a",
	} {
		err := checkOutputs(&cli.App{In: stdin}, []string{"in", "-", ""}, []output{{"--a", paths[0]}, {"--b", paths[1]}})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", paths, err, want)
		}
		files, _ := os.ReadDir(".")
		old, _ := os.ReadFile("old")
		if _, err := os.Readlink("dangling"); err != nil || len(files) != 5 || string(old) != "data" {
			t.Fatalf("%q changed the files: %v, %q", paths, files, old)
		}
	}
}
