package frozen

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/test/testkit"
)

// TestMain bounds the garbage, which GOGC=400 would let grow to four times the live heap.
func TestMain(m *testing.M) {
	debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), 900<<20))
	m.Run()
}

func TestEveryReleaseIsFrozen(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	must(t, err)
	var released []string
	for _, heading := range regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)`).FindAllSubmatch(changelog, -1) {
		released = append(released, string(heading[1]))
	}
	slices.SortFunc(released, compareReleases)
	if frozen := frozenReleases(t); !slices.Equal(frozen, released) {
		t.Errorf("CHANGELOG.md has the releases %v, but %v are frozen; run make freeze", released, frozen)
	}
}

// frozenReleases returns the oldest first.
func frozenReleases(t *testing.T) (releases []string) {
	dirs, err := os.ReadDir(releasesDir)
	must(t, err)
	for _, dir := range dirs {
		releases = append(releases, dir.Name())
	}
	slices.SortFunc(releases, compareReleases)
	return releases
}

// chosenReleases returns the oldest and the newest release, or with GRANARY_FROZEN=between all others.
func chosenReleases(t *testing.T) []string {
	all := frozenReleases(t)
	switch choice := os.Getenv("GRANARY_FROZEN"); choice {
	case "":
		return []string{all[0], all[len(all)-1]}
	case "between":
		return all[1 : len(all)-1]
	default:
		t.Fatalf("GRANARY_FROZEN is %q; unset it, or set it to between", choice)
		return nil
	}
}

func TestFrozenDirectory(t *testing.T) { eachFixture(t, standalone, (*opened).recover) }

func TestFrozenCluster(t *testing.T) { eachFixture(t, threeNodes, (*opened).recover) }

func hasBackups(release string) bool { return atLeast(release, "0.2.0") }

func TestFrozenBackup(t *testing.T) {
	eachFixture(t, standalone, func(o *opened) {
		if !hasBackups(o.release) {
			o.t.Skip("the release has no backups")
		}
		data := filepath.Join(o.dir, o.nodes.nodes[0])
		must(o.t, os.RemoveAll(data))
		o.run([]step{{Run: "backup verify ${backup}"}, {Run: "restore ${backup} --data-dir '" + data + "'"}})
		o.start()
		o.compareAnswers(o.frozen.Questions)
		o.awaitMigration()
	})
}

// opened is a fixture in the hands of the working tree.
type opened struct {
	*nodes
	release  string
	frozen   recording
	scenario topic
}

// openFixtures bounds the memory on a machine with many CPUs.
var openFixtures = make(chan struct{}, 2)

// eachFixture runs a test for each chosen release, just after its crash and ten years later.
func eachFixture(t *testing.T, s shape, test func(*opened)) {
	t.Parallel()
	for _, release := range chosenReleases(t) {
		for when, years := range map[string]int{"now": 0, "later": 10} {
			t.Run(release+"/"+when, func(t *testing.T) {
				t.Parallel()
				openFixtures <- struct{}{}
				defer func() { <-openFixtures }()
				frozen := readRecording(t, s.path(release, ".json"))
				if frozen.GoArch != runtime.GOARCH {
					t.Skipf("a node refuses data that was written on %s", frozen.GoArch)
				}
				dir, scenario := unpack(t, s.path(release, ".tar.zst")), loadScenario(t, release, s.cluster())
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(frozen.Killed.AddDate(years, 0, 0)))
					n := newNodes(t, release, s, dir)
					n.later, n.saved = years > 0, frozen.Saved
					test(&opened{n, release, frozen, scenario})
				})
			})
		}
	}
}

// recover starts the nodes that were killed. It asks again once they have migrated and sealed all history, and then
// continues the work.
func (o *opened) recover() {
	copies := o.columnarCopies()
	o.start()
	o.compareAnswers(o.frozen.Questions)
	o.awaitMigration()
	o.run(o.scenario.Recovered)
	o.compact()
	o.checkColumnarCopies(copies)
	o.restart(0)
	o.compareAnswers(o.frozen.Questions)
	o.run(o.scenario.Then)
	o.restart(3 * time.Hour)
	o.run(o.scenario.Finally)
	o.run(o.scenario.Recovered) // nothing has happened twice
	o.stop()
	o.verify()
	if failed := regexp.MustCompile(`.*migration could not.*`).FindString(o.log.String()); failed != "" {
		o.t.Error(failed) // also of the helper kinds, which the API does not list
	}
}

func (o *opened) restart(after time.Duration) {
	o.t.Helper()
	o.stop()
	time.Sleep(after)
	o.start()
}

func (o *opened) compact() {
	o.t.Helper()
	o.run([]step{{Run: "storage compact --wait"}})
}

func (o *opened) compareAnswers(questions []step) {
	o.t.Helper()
	known := members{}
	for _, q := range o.frozen.Questions {
		known.add(q.subject(), q.Want)
	}
	for _, q := range questions {
		if !o.applies(q) {
			continue
		}
		want := q.Want
		q.Want = nil
		got, err := o.do(q)
		if err == nil {
			err = known.includes(q.subject(), got, want)
		}
		if err != nil {
			o.t.Errorf("%s: %v", q, err)
		}
	}
	if o.t.Failed() {
		o.t.FailNow()
	}
}

// subject is the same for the questions whose answers have the same type.
func (s step) subject() string {
	kind, _, _ := strings.Cut(fmt.Sprint(s.With["grain"]), "/")
	if s.With["grain"] != nil {
		return s.Call + " of " + kind
	}
	return s.Call + s.Run + s.SQL
}

// awaitMigration waits until each kind that has changed since the release has been migrated.
func (o *opened) awaitMigration() {
	o.t.Helper()
	for name, version := range o.frozen.Kinds {
		kind, found := kinds.Kind(name)
		if !found {
			o.t.Fatalf("the kind %s has records, but no longer exists", name)
		}
		done := regexp.MustCompile(fmt.Sprintf(`version migration complete.* kind=%s version=%d\n`, name, kind.Version))
		testkit.Eventually(o.t, "the migration of "+name, func() bool {
			return version == kind.Version || done.MatchString(o.log.String())
		})
	}
}

// columnarCopies returns the modification times of the columnar copies of segments.
func (o *opened) columnarCopies() map[string]time.Time {
	segments := filepath.Join(o.dir, "*", "segments")
	if o.archive != nil {
		segments = filepath.Join(o.dir, "archive")
	}
	paths, err := filepath.Glob(filepath.Join(segments, "*", "*", "*.col"))
	must(o.t, err)
	times := map[string]time.Time{}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err == nil {
			times[path] = info.ModTime()
		}
	}
	return times
}

// checkColumnarCopies checks that the queries could read the release's copies. A query falls back on the segment if it
// cannot, but the node then writes the copy again.
func (o *opened) checkColumnarCopies(frozen map[string]time.Time) {
	o.t.Helper()
	if !atLeast(o.release, "0.6.0") {
		return
	}
	queries := slices.DeleteFunc(slices.Clone(o.frozen.Questions), func(q step) bool { return q.SQL == "" })
	o.compareAnswers(queries) // a compaction has found the copies
	o.compact()
	kept := 0
	for path, written := range o.columnarCopies() {
		if original, old := frozen[path]; old && !original.Equal(written) {
			o.t.Fatalf("the node has rejected %s", path)
		} else if old {
			kept++
		}
	}
	if kept == 0 && !o.later { // later, the compaction rewrites all segments
		o.t.Fatalf("none of the release's %d columnar copies is left", len(frozen))
	}
}

func TestFloorIsWhatItsReleaseRan(t *testing.T) {
	floor := versions.FloorOf(kinds)
	for name, version := range readRecording(t, standalone.path(versions.FloorRelease, ".json")).Kinds {
		if name != counter.Name && floor[name] != version {
			t.Errorf("release %s ran version %d of %s, but its floor is %d", versions.FloorRelease, version, name, floor[name])
		}
	}
}
