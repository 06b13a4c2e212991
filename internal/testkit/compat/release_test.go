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
	"sync"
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
	{version: "0.6.0", commit: "009a2938", clusterVersion: 6, edition: 2, suffix: "-dev"},
	{version: "0.7.0", commit: "f8b24b2b", clusterVersion: 7, edition: 2, suffix: "-dev"},
}

// newestRelease stays the same when -run selects other releases.
var newestRelease = releases[len(releases)-1]

// current is the working tree.
var current = &release{version: version.Number(), clusterVersion: clusterversion.Latest}

type release struct {
	version, commit string
	clusterVersion  uint32 // the highest that it supports
	edition         int    // the latest of its app files, or 0 without apps
	suffix          string // follows the version in its VERSION file
	source, binary  string // set by TestMain and buildAll
}

func (r *release) atLeast(number string) bool { return semver.Compare("v"+r.version, "v"+number) >= 0 }

// knowsVersion reports whether the release has a VERSION file.
func (r *release) knowsVersion() bool { return r.atLeast("0.6.0") }

// seals reports whether the release has sealed history. Those that do also have the features of [application].
func (r *release) seals() bool { return r.clusterVersion >= clusterversion.Storage }

// hasApps reports whether the release can run a [checkout].
func (r *release) hasApps() bool { return r.edition > 0 }

// hasCorrections reports whether the release can run a [depot].
func (r *release) hasCorrections() bool { return r.atLeast("0.5.0") }

// hasSources reports whether the release can run a [kiosk].
func (r *release) hasSources() bool { return r.atLeast("0.6.0") }

// hasTimers reports whether the release can run an [outlet].
func (r *release) hasTimers() bool { return r.atLeast("0.7.0") }

// hasCordons reports whether the release can keep leaders off a node.
func (r *release) hasCordons() bool { return r.atLeast("0.7.0") }

// skipUnlessMixes skips a test of a cluster with both binaries if their nodes refuse each other.
func (r *release) skipUnlessMixes(t *testing.T) {
	if r.knowsVersion() && r != newestRelease {
		t.Skip("the release is more than one minor version older than the working tree")
	}
}

// reportedVersion is what the binary calls itself. Up to 0.5.0, a build in a clone has a Go pseudo-version.
func (r *release) reportedVersion() string {
	if !r.knowsVersion() {
		return "v0.0.0-" + r.commit
	}
	return "v" + r.version + r.suffix
}

// selectReleases keeps the releases that -run names, or else the newest, or all with GRANARY_COMPAT=full.
func selectReleases() {
	flag.Parse()
	pattern := flag.Lookup("test.run").Value.String()
	named := slices.DeleteFunc(slices.Clone(releases), func(r *release) bool {
		return !strings.Contains(pattern, r.version)
	})
	if len(named) > 0 {
		releases = named
	} else if os.Getenv("GRANARY_COMPAT") != "full" {
		releases = releases[len(releases)-1:]
	}
}

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the tests decode thousands of JSON responses
	selectReleases()
	var err error
	if current.source, err = filepath.Abs("../../.."); err != nil {
		log.Fatal(err)
	}
	sources := buildPath("source")
	for _, r := range releases {
		r.source = filepath.Join(sources, r.version)
		err := r.extract()
		if err != nil {
			log.Fatal(errors.Join(err, os.RemoveAll(sources)))
		}
	}
	m.Run()
	if err := os.RemoveAll(sources); err != nil {
		log.Fatal(err)
	}
}

// buildPath is fixed, so that Go's build cache recognizes the releases' packages and does not link them again.
func buildPath(name string) string { return filepath.Join(current.source, "build", "compat", name) }

// buildAll builds the binaries for the first test that runs a node. The API tests need only the sources.
var buildAll = sync.OnceValue(func() error {
	for _, r := range releases {
		err := r.build(buildPath(r.version+".bin"), "")
		if err != nil {
			return err
		}
	}
	return current.build(buildPath("current.bin"), "-X main.upgraded=true")
})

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
	if r.knowsVersion() {
		return nil
	}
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

// eachDirectory runs a test of stored data for the selected releases, in parallel.
func eachDirectory(t *testing.T, test func(t *testing.T, old *release)) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		t.Parallel()
		test(t, old)
	})
}

// eachUpgrade runs a test that needs binaries for the selected releases, one at a time.
func eachUpgrade(t *testing.T, test func(t *testing.T, old *release)) {
	must(t, buildAll())
	t.Parallel()
	eachRelease(t, test)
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
