package replay_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/verify"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/mirror"
)

// Without its value, a replayed turn would append 0, because the grain that it read is deleted.
func TestValueReachesEveryReplay(t *testing.T) {
	t.Parallel()
	dir, shared, catalog := t.TempDir(), t.TempDir(), catalogOf(mirror.Kind.MustDefine())
	start := func(catalog *grains.Catalog) *rig {
		r := serve(t, node.ProcessOptions{Options: node.Options{DataDir: dir, Catalog: catalog,
			Archive: node.ArchiveOptions{Shared: archive.NewDir(vfs.Default, shared)}}})
		r.archive = shared
		return r
	}
	r := start(catalog)
	r.publish(event("mirror/source", &probev1.Measured{Amount: 42}))
	want := map[string][]uint64{}
	testkit.Eventually(t, "an event and a send have read the source", func() bool { // a slow machine may time out
		r.publish(event("mirror/a", &probev1.Question{To: "source"}), event("mirror/b", &probev1.Passed{Token: "source"}))
		for _, grain := range []string{"mirror/a", "mirror/relay"} {
			turns := len(want[grain]) + 1
			testkit.Eventually(t, "the turn has run", func() bool {
				want[grain] = r.probeState(grain).Values
				return len(want[grain]) == turns
			})
		}
		return slices.Contains(want["mirror/a"], 42) && slices.Contains(want["mirror/relay"], 42)
	})
	r.must("grain delete mirror/source --yes")

	compare := func(sources ...string) {
		t.Helper()
		for _, source := range sources {
			if got := r.replay("mirror --exit-code"+source, ""); got.exit != 0 || got.Events < 3 {
				t.Errorf("replay%s: %+v", source, got)
			}
		}
		for grain, values := range want {
			if got := r.probeState(grain).Values; !slices.Equal(got, values) {
				t.Errorf("%s has %v, want %v", grain, got, values)
			}
		}
		for flags, text := range map[string]string{
			"-o json": `"value":{"type":"granary.probe.v1.Reply","payload":{"count":"1","value":"42"}}`,
			"--diff":  `value Reply {"count":"1","value":"42"}`,
		} {
			if out := r.must("grain history mirror/a " + flags); !strings.Contains(out, text) {
				t.Errorf("history %s lacks %s:\n%s", flags, text, out)
			}
		}
	}
	compare("", r.backUp())
	r.stop()
	report, err := verify.Run(t.Context(), verify.Options{Dir: dir, Catalog: catalog,
		Archive: archive.NewDir(vfs.Default, shared)})
	if err != nil || !report.OK() || report.Turns < 3 {
		t.Errorf("verify: %v, %+v", err, report)
	}

	r = start(catalog)
	r.seal()
	compare("", r.fromArchive(), r.backUp())
	r.must("kind rebuild mirror --yes")
	compare("")
}
