package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/private"
)

// erasuresFile in a restored directory has one [Erasure] on each line, as JSON.
const erasuresFile = "erasures.jsonl"

// Erasure is the deletion of either a grain or an app.
type Erasure struct {
	Grain string `json:"grain,omitempty"`
	App   string `json:"app,omitempty"`
}

func (e Erasure) String() string {
	if e.App != "" {
		return "app " + e.App
	}
	return e.Grain
}

// deletable reports whether users delete the grains of a kind. Those of other kinds go with their owners.
func deletable(kind string) bool {
	return app.HoldsUserData(kind) || !strings.HasPrefix(kind, "granary.")
}

// requested reports whether a user may have asked for a grain's deletion after the cut. That leaves out the entities
// and actors that have expired or went with their app, and the actors that their scripts have deleted.
func (c *changes) requested(g grains.Ref) bool {
	return deletable(g.Kind) && (!app.HoldsUserData(g.Kind) || c.markers[app.DeletionMarker(g)])
}

// listErasures finds the restored apps and grains that were deleted by the time of a later backup.
func (w *restoration) listErasures(ctx context.Context, l *laterState) error {
	if l.gap != nil {
		w.noteUnchecked(l.target.ID, l.gap)
	}
	for _, name := range slices.Sorted(maps.Keys(l.removedApps)) {
		w.result.Erasures = append(w.result.Erasures, Erasure{App: name})
	}
	for _, x := range w.shards {
		err := eachGrain(ctx, x, deletable, func(page []grains.Ref) error {
			for _, g := range page {
				if !l.requested(g) {
					continue
				}
				f, err := l.fateOf(g)
				if err != nil {
					return err
				}
				if f != alive || app.HoldsUserData(g.Kind) { // its records may have expired, but its marker proves it
					w.result.Erasures = append(w.result.Erasures, Erasure{Grain: g.String()})
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *restoration) writeErasures(ctx context.Context) error {
	if len(w.result.Erasures) == 0 {
		return nil
	}
	slices.SortFunc(w.result.Erasures, func(a, b Erasure) int {
		return cmp.Or(strings.Compare(a.Grain, b.Grain), strings.Compare(a.App, b.App))
	})
	w.result.Erasures = slices.Compact(w.result.Erasures) // several clusters may have made the same deletion
	var lines bytes.Buffer
	for _, e := range w.result.Erasures {
		err := json.NewEncoder(&lines).Encode(e)
		if err != nil {
			return err
		}
	}
	w.result.ErasuresFile = private.FS.PathJoin(w.result.Dir, erasuresFile)
	return archive.PutBytes(ctx, archive.NewDir(private.FS, w.result.Dir), erasuresFile, lines.Bytes())
}

// ParseErasures decodes the file that a restore has written, and that the user may have edited.
func ParseErasures(data []byte) (erasures []Erasure, _ error) {
	for i, line := range bytes.Split(bytes.TrimPrefix(data, []byte("\uFEFF")), []byte("\n")) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		var e Erasure
		err := json.Unmarshal(line, &e)
		if err != nil || (e.Grain == "") == (e.App == "") {
			return nil, fmt.Errorf(`line %d: want {"grain":"KIND/KEY"} or {"app":"NAME"}`, i+1)
		}
		erasures = append(erasures, e)
	}
	return erasures, nil
}
