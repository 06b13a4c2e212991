package version

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "update the copies of VERSION")

// npm, pip and Helm install from a checkout, so their files need a copy of the version. So does the expected
// output of `granary version`.
func TestCopiesAgree(t *testing.T) {
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-dev|-rc\.\d+)?$`).MatchString(Number()) {
		t.Fatalf("VERSION is %q; write 1.2.3, 1.2.3-dev or 1.2.3-rc.1, which every packager accepts", Number())
	}
	const npm = `"name": "granary-client",\s+"version": "`
	for name, before := range map[string]string{
		"client/python/backend.py":                  `^VERSION = "`,
		"client/typescript/package.json":            npm,
		"client/typescript/package-lock.json":       npm,
		"deploy/helm/granary/Chart.yaml":            `^version: |^appVersion: `,
		"cli/commands/testdata/scripts/version.txt": `^granary +v|"version": "v`,
	} {
		path := filepath.Join("../..", name)
		got, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		pattern := regexp.MustCompile(`(?m)(` + before + `)[^"\s]+`)
		want := pattern.ReplaceAll(got, []byte("${1}"+Number()))
		switch {
		case !pattern.Match(got):
			t.Errorf("%s has no version", name)
		case *rewrite:
			if err := os.WriteFile(path, want, 0o644); err != nil {
				t.Fatal(err)
			}
		case !bytes.Equal(got, want):
			t.Errorf("%s does not have version %s; run go test ./internal/version -rewrite", name, Number())
		}
	}
}
