package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// This file chooses which deletions to repeat, and journals them as jobs. The restored node runs them before it serves.

// Erasure is the deletion of a grain, or the erasure of its key.
type Erasure struct {
	// Grain ends with # and a hash if the restored state has no grain with the key.
	Grain      string `json:"grain"`
	WithOwners bool   `json:"withOwners,omitempty"`
}

func (e Erasure) String() string {
	if e.WithOwners {
		return e.Grain + " (with owners)"
	}
	return e.Grain
}

// deletable reports whether users delete the grains of a kind. Those of other kinds go with their owners.
func deletable(kind string) bool {
	return app.HoldsUserData(kind) || !strings.HasPrefix(kind, "granary.")
}

// unmarked reports whether a user may have deleted the grains of a kind without leaving a marker.
func (w *restoration) unmarked(kind string) bool {
	return w.target.Version < redactionVersion && deletable(kind) && !app.HoldsUserData(kind)
}

// requested reports whether a user may have asked for a grain's deletion after the cut. That leaves out the grains that
// have expired, have deleted themselves or went with their app.
func (w *restoration) requested(g grains.Ref) bool {
	return w.unmarked(g.Kind) || deletable(g.Kind) && w.deletions[erase.Marker(g)] != nil
}

// eachRestored calls fn with the restored grains of the selected kinds.
func (w *restoration) eachRestored(ctx context.Context, selects func(kind string) bool, fn func(grains.Ref) error,
) error {
	for _, x := range w.shards {
		err := eachGrain(ctx, x, selects, func(page []grains.Ref) (err error) {
			for i := 0; err == nil && i < len(page); i++ {
				err = fn(page[i])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// nameDeletions finds the grains behind the hashes.
func (w *restoration) nameDeletions(ctx context.Context) error {
	if len(w.deletions) == 0 {
		return nil
	}
	return w.eachRestored(ctx, deletable, func(g grains.Ref) error {
		if d := w.deletions[erase.Marker(g)]; d != nil {
			d.grain = g
		}
		return nil
	})
}

// addUnmarked adds the unmarked grains that a later backup lacks, for whatever reason.
func (w *restoration) addUnmarked(ctx context.Context, l *laterState) error {
	if l.gap != nil {
		w.noteUnchecked(l.target.ID, l.gap)
	}
	return w.eachRestored(ctx, w.unmarked, func(g grains.Ref) error {
		f, err := l.fateOf(g)
		if f != alive {
			w.deletions.of(erase.Marker(g)).grain = g
		}
		return err
	})
}

// name returns "" for a deletion that has nothing to repeat.
func (d *deletion) name(marker grains.Ref) string {
	switch name, hash, _ := strings.Cut(marker.Key, "/"); {
	case d.grain.Kind != "":
		return d.grain.String()
	case d.erasure != nil:
		if actor, isActor := strings.CutPrefix(d.erasure.Entity, app.ActorGrain("")); isActor {
			return app.ActorGrain(name + "/" + actor + "/#" + hash)
		}
		return app.EntityGrain(name + "/" + d.erasure.Entity + "/#" + hash)
	}
	return ""
}

// exempt marks the deletions that [RestoreOptions.Keep] names, and returns an element of it that names none.
func (w *restoration) exempt() (unused string) {
	for _, pattern := range w.keep {
		kind, key, _ := strings.Cut(pattern, "/")
		named, used := erase.Marker(grains.Ref{Kind: kind, Key: key}), false
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		for marker, d := range w.deletions {
			if name := d.name(marker); marker == named || name == pattern || isPrefix && strings.HasPrefix(name, prefix) {
				d.kept, used = true, true
			}
		}
		if !used {
			unused = pattern
		}
	}
	return unused
}

func (d *deletion) isKept() bool {
	return d.kept || d.erasure == nil && d.partOf != nil && d.partOf.kept
}

// spares reports whether the restored node deletes an erased grain itself. Its events lead to their copies.
func (w *restoration) spares(g grains.Ref) bool {
	d := w.deletions[erase.Marker(g)]
	return deletable(g.Kind) && d != nil && !d.isKept()
}

// addUnfinished adds the jobs that the restored moment has interrupted.
func (w *restoration) addUnfinished(jobs map[grains.Ref]bool) error {
	state := &pb.Erasures{}
	err := w.readState(appKind(app.ErasuresKind), app.IndexKey, state)
	for _, e := range state.Erasures {
		jobs[app.ErasureRef(e.App, e.Id)] = true
	}
	return err
}

// repeatDeletions journals the jobs, and reports whether the restored state has any.
func (w *restoration) repeatDeletions(ctx context.Context) (bool, error) {
	if unused := w.exempt(); unused != "" {
		return false, fmt.Errorf("no later backup has a deletion of %q to exempt; restore without it to list them", unused)
	}
	listed := map[string][]string{} // by app
	byKey := func(a, b grains.Ref) int { return strings.Compare(a.Key, b.Key) }
	for _, marker := range slices.SortedFunc(maps.Keys(w.deletions), byKey) {
		d, name := w.deletions[marker], app.RegistryRef(marker.Key).Key
		e := Erasure{d.name(marker), d.erasure.GetWithOwners()}
		hasApp, err := w.has(app.RegistryRef(marker.Key))
		switch {
		case err != nil:
		case e.Grain == "" || d.erasure != nil && !hasApp:
			continue
		case d.isKept():
			w.result.Kept = append(w.result.Kept, e)
			continue
		case d.erasure == nil:
			listed[name] = append(listed[name], e.Grain)
		default:
			_, _, key := plan.SplitKey(d.grain.Key)
			err = w.addJob(app.ErasureID(d.erasure.Hash, e.WithOwners), &pb.Erasure{Hash: d.erasure.Hash,
				Request: &appv1.DeleteEntityRequest{App: name, Entity: d.erasure.Entity, Key: key, WithOwners: e.WithOwners}})
		}
		if err != nil {
			return false, err
		}
		if d.erasure != nil || d.partOf == nil { // the grains that go with an erased key would hide the people
			w.result.Erasures = append(w.result.Erasures, e)
		}
	}
	for _, all := range [][]Erasure{w.result.Erasures, w.result.Kept} {
		slices.SortFunc(all, func(a, b Erasure) int { return strings.Compare(a.Grain, b.Grain) })
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		err := w.addJob(erase.GrainsID, &pb.Erasure{Request: &appv1.DeleteEntityRequest{App: name}})
		for page := range slices.Chunk(listed[name], grainPage) {
			if err == nil {
				err = w.runTurns(appKind(app.ErasureKind), app.ErasureRef(name, erase.GrainsID).Key,
					[]proto.Message{&pb.Scope{Grains: page}})
			}
		}
		if err != nil {
			return false, err
		}
	}
	return w.startJobs(ctx)
}

// addJob leaves a job that the restored moment has interrupted as it is, because it knows its key.
func (w *restoration) addJob(id string, e *pb.Erasure) error {
	job := app.ErasureRef(e.Request.App, id)
	if exists, err := w.has(job); exists || err != nil {
		return err
	}
	return w.runTurns(appKind(job.Kind), job.Key, []proto.Message{e})
}

// startJobs lists all jobs as not started. Those of single grains come last, as the others need those grains' events.
func (w *restoration) startJobs(ctx context.Context) (bool, error) {
	var first, last []proto.Message
	err := w.eachRestored(ctx, func(kind string) bool { return kind == app.ErasureKind }, func(g grains.Ref) error {
		e := &pb.Erasure{}
		err := w.readState(appKind(g.Kind), g.Key, e)
		name, id, _ := strings.Cut(g.Key, "/")
		report := &pb.ErasureReport{Started: true, Status: &appv1.ErasureStatus{App: name, Id: id, Restored: true,
			Entity: e.Request.GetEntity(), WithOwners: e.Request.GetWithOwners()}}
		if id == erase.GrainsID {
			last = append(last, report)
		} else {
			first = append(first, report)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	return len(first)+len(last) > 0, w.runTurns(appKind(app.ErasuresKind), app.IndexKey, append(first, last...))
}
