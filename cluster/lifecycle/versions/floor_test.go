package versions

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/persistence/retention"
)

// builtinKinds returns the kinds of the binary granary.
func builtinKinds() []*grains.Definition {
	return must(grains.NewCatalog(slices.Concat(catalog.Definitions(), queue.Kinds(), kinds.All(), []*grains.Definition{
		importlog.Kind.MustDefine(), keyring.Kind.MustDefine(), retention.Kind.MustDefine()})...)).Kinds()
}

// Every released version must replay for ever, so each one costs handlers that can never be deleted.
func TestKindGetsOneNewVersionPerRelease(t *testing.T) {
	for _, kind := range builtinKinds() {
		if next := floorKinds[kind.Name] + 1; kind.Version > next {
			t.Errorf("%s has version %d, but the release after %s may add only version %d: change the handlers of that "+
				"version, which no release has stored, instead of adding another", kind.Name, kind.Version, FloorRelease, next)
		}
	}
}

// Frozen data reaches only some handlers, so this file lists them all. Each line has KIND/VERSION and its events.
const releasedHandlers = "testdata/released-handlers.txt"

func TestReleasedHandlersStay(t *testing.T) {
	unlisted := map[string][]string{}
	for _, kind := range builtinKinds() {
		for _, version := range kind.Versions() {
			if version.Version > floorKinds[kind.Name] {
				continue
			}
			name := fmt.Sprint(kind.Name, "/", version.Version)
			for _, event := range version.Events() {
				unlisted[name] = append(unlisted[name], string(event.Descriptor().Name()))
			}
		}
	}
	for line := range strings.Lines(string(must(os.ReadFile(releasedHandlers)))) {
		name, events, _ := strings.Cut(line, " ")
		for event := range strings.FieldsSeq(events) {
			if !slices.Contains(unlisted[name], event) {
				t.Errorf("%s has no handler for %s, so released journals would not replay: restore it", name, event)
			}
			unlisted[name] = slices.DeleteFunc(unlisted[name], func(other string) bool { return other == event })
		}
	}
	var lines string
	for _, name := range slices.Sorted(maps.Keys(unlisted)) {
		if len(unlisted[name]) > 0 {
			lines += name + " " + strings.Join(unlisted[name], " ") + "\n"
		}
	}
	if lines != "" {
		t.Errorf("add these handlers of released versions to %s:\n%s", releasedHandlers, lines)
	}
}
