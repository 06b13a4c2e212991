//go:build compat

package compat

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/mod/semver"

	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/base/version"
)

// releases lists what the working tree must stay compatible with, oldest first.
var releases = []*release{
	{version: "0.1.0", commit: "d99b8ba", clusterVersion: 1},
	{version: "0.2.0", commit: "d2191f5", clusterVersion: 4},
	{version: "0.3.0", commit: "228a2a28", clusterVersion: 5, edition: 1},
	{version: "0.4.0", commit: "104dbe4c", clusterVersion: 5, edition: 2},
	{version: "0.5.0", commit: "ce6b81bd", clusterVersion: 6, edition: 2},
}

// current is the working tree.
var current = &release{version: version.Number(), clusterVersion: clusterversion.Latest}

type release struct {
	version, commit string
	clusterVersion  uint32 // the highest that it supports
	edition         int    // the latest of its app files, or 0 without apps
	source, binary  string // set by TestMain
}

// seals reports whether the release has sealed history. Those that do also have the features of [application].
func (r *release) seals() bool { return r.clusterVersion >= clusterversion.Storage }

// hasApps reports whether the release can run a [checkout].
func (r *release) hasApps() bool { return r.edition > 0 }

// hasCorrections reports whether the release can run a [depot].
func (r *release) hasCorrections() bool { return semver.Compare("v"+r.version, "v0.5.0") >= 0 }

// reportedVersion is what the binary calls itself. Up to 0.5.0, a build in a clone has a Go pseudo-version.
func (r *release) reportedVersion() string {
	if semver.Compare("v"+r.version, "v0.5.0") <= 0 {
		return "v0.0.0-" + r.commit
	}
	return "v" + r.version
}

// selectReleases drops the releases that -run leaves out by naming others, so that they are not built.
func selectReleases() {
	flag.Parse()
	pattern := flag.Lookup("test.run").Value.String()
	named := slices.DeleteFunc(slices.Clone(releases), func(r *release) bool {
		return !strings.Contains(pattern, r.version)
	})
	if len(named) > 0 {
		releases = named
	}
}

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the tests decode thousands of JSON responses
	selectReleases()
	var err error
	if current.source, err = filepath.Abs("../../.."); err != nil {
		log.Fatal(err)
	}
	// A fixed path lets Go's build cache recognize the releases' packages. The binaries stay, to save linking them.
	dir := filepath.Join(current.source, "build", "compat")
	sources := filepath.Join(dir, "source")
	if err := buildAll(sources, dir); err != nil {
		log.Fatal(errors.Join(err, os.RemoveAll(sources)))
	}
	m.Run()
	if err := os.RemoveAll(sources); err != nil {
		log.Fatal(err)
	}
}

func buildAll(sources, dir string) error {
	for _, r := range releases {
		r.source = filepath.Join(sources, r.version)
		if err := r.extract(); err != nil {
			return err
		}
		if err := r.build(filepath.Join(dir, r.version+".bin"), ""); err != nil {
			return err
		}
	}
	return current.build(filepath.Join(dir, "current.bin"), "-X main.upgraded=true")
}

func (r *release) extract() error {
	if err := os.MkdirAll(r.source, 0o700); err != nil {
		return err
	}
	if _, err := output(current.source, "git", "archive", "-o", r.source+".tar", r.commit); err != nil {
		return fmt.Errorf("cannot read release %s from the git history; in a shallow clone run `git fetch --unshallow`: %w",
			r.commit, err)
	}
	if _, err := output(r.source, "tar", "-xf", r.source+".tar"); err != nil {
		return err
	}
	return r.stampVersion()
}

// stampVersion gives the extracted source the version of a build in a clone. As "(devel)", it would accept any peer.
func (r *release) stampVersion() error {
	path := filepath.Join(r.source, "cmd/granary/commands/version.go")
	source, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	stamped := strings.ReplaceAll(string(source), "info.Main.Version", strconv.Quote(r.reportedVersion()))
	return os.WriteFile(path, []byte(stamped), 0o600)
}

// build builds cmd/granary with the test kinds added.
func (r *release) build(binary, ldflags string) error {
	r.binary = binary
	main := filepath.Join(current.source, "internal/testkit/compat/testdata/main.go")
	overlay, err := json.Marshal(object{"Replace": object{filepath.Join(r.source, "cmd/granary/main.go"): main}})
	if err := errors.Join(err, os.WriteFile(binary+".json", overlay, 0o600)); err != nil {
		return err
	}
	_, err = output(r.source, "go", "build", "-pgo=off", "-buildvcs=false", "-overlay", binary+".json",
		"-ldflags", "-s "+ldflags, "-o", binary, "./cmd/granary")
	return err
}

func eachRelease(t *testing.T, test func(t *testing.T, old *release)) {
	for _, r := range releases {
		t.Run(r.version, func(t *testing.T) { test(t, r) })
	}
}

// eachDirectory runs a test of stored data for all releases, in parallel.
func eachDirectory(t *testing.T, test func(t *testing.T, old *release)) {
	t.Parallel()
	eachRelease(t, func(t *testing.T, old *release) {
		t.Parallel()
		test(t, old)
	})
}

// eachUpgrade runs a test of a mixed cluster for the newest release, or with GRANARY_COMPAT=full for all.
func eachUpgrade(t *testing.T, test func(t *testing.T, old *release)) {
	t.Parallel()
	eachRelease(t, func(t *testing.T, old *release) {
		if old != releases[len(releases)-1] && os.Getenv("GRANARY_COMPAT") != "full" {
			t.Skip("needs GRANARY_COMPAT=full")
		}
		test(t, old)
	})
}

// output runs a command in dir and returns its standard output.
func output(dir, name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	out, err := output(dir, name, args...)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
