package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/private"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
)

// laterDir holds the states of later backups while a restore runs.
const laterDir = "tmp-later"

// laterState is the state at the end of a backup that is newer than the restored moment.
type laterState struct {
	*restoration
	// changes is nil if only the shard with the credentials is loaded.
	*changes
}

// openLater loads a backup without its segments, once.
func (w *restoration) openLater(ctx context.Context, m *Manifest, allShards bool) (*laterState, error) {
	if l := w.later[m]; l != nil {
		return l, nil
	}
	ends := make(cut, len(m.Shards))
	for i, s := range m.Shards {
		ends[i] = entry.Position{Lineage: s.ID, Index: s.End.Index + 1}
	}
	whole := &replay{w.Repository, m, m, math.MaxInt64}
	state, err := whole.newRestoration(filepath.Join(w.result.Dir, laterDir, m.ID), ends)
	if err != nil {
		return nil, err
	}
	if !allShards {
		home := state.table.Shard("", credentialsGrain.Kind, credentialsGrain.Key)
		ends = ends[home-1 : home]
	}
	l := &laterState{restoration: state}
	err = state.rebuild(ctx, ends)
	if err == nil && allShards {
		l.changes, err = w.readChanges(ctx, state)
	}
	if err != nil {
		return nil, errors.Join(err, state.store.Close())
	}
	w.later[m] = l
	return l, nil
}

func (w *restoration) closeLater() (err error) {
	for _, l := range w.later {
		err = errors.Join(err, l.store.Close())
	}
	clear(w.later)
	return errors.Join(err, os.RemoveAll(filepath.Join(w.result.Dir, laterDir)))
}

// followLater repeats the revocations and deletions that followed the restored moment. A corrupt backup must not
// prevent the restore, as it may be the reason for it.
func (w *restoration) followLater(ctx context.Context) error {
	later, damaged, err := w.List(ctx)
	if err != nil {
		return err
	}
	for _, d := range damaged {
		if d.Backups[0] > w.target.ID {
			w.noteUnchecked(d.Backups[0], d)
		}
	}
	later = slices.DeleteFunc(later, func(m *Manifest) bool { return m.ID <= w.target.ID })
	if w.base != w.target {
		later = slices.Insert(later, 0, w.target)
	}
	err = w.findDeletions(ctx, later)
	if err == nil {
		err = w.nameDeletions(ctx)
	}
	if err == nil {
		w.exempt()
		err = w.completeErasures(ctx)
	}
	if err == nil {
		err = w.compareWithLater(ctx, later)
	}
	if err != nil {
		return err
	}
	hasJobs, err := w.repeatDeletions(ctx)
	if err != nil || !hasJobs {
		return err
	}
	return datadir.Dir{FS: private.FS, Path: w.result.Dir}.Mark(datadir.Erasing)
}

// compareWithLater takes what only a state shows from the newest readable backup of each cluster.
func (w *restoration) compareWithLater(ctx context.Context, later []*Manifest) error {
	isOld := w.target.Version < redactionVersion
	clusters, listed := map[string]bool{}, map[string]bool{}
	for _, m := range slices.Backward(later) {
		if clusters[m.ClusterID] && (!isOld || listed[m.ClusterID] || m != w.target) {
			continue
		}
		var l *laterState
		var credentials *authv1.Registry
		sameTimeline, err := w.isContinuedBy(ctx, m)
		if err == nil {
			l, err = w.openLater(ctx, m, sameTimeline && isOld)
		}
		if err == nil {
			credentials, err = l.credentials()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			w.noteUnchecked(m.ID, err)
			continue
		}
		clusters[m.ClusterID], listed[m.ClusterID] = true, sameTimeline
		err = w.keepRevocations(credentials, sameTimeline)
		if err == nil && isOld && sameTimeline {
			err = w.addUnmarked(ctx, l)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isContinuedBy reports whether a later backup is of the restored timeline.
func (w *restoration) isContinuedBy(ctx context.Context, m *Manifest) (bool, error) {
	switch {
	case m == w.target:
		return true, nil
	case m.Version > clusterversion.Latest:
		return false, errors.New("it was written by a later version of Granary")
	}
	return w.continues(ctx, m, w.target)
}

func (w *restoration) noteUnchecked(id string, cause error) {
	if text := fmt.Sprintf("backup %s: %v", id, cause); !slices.Contains(w.result.Unchecked, text) {
		w.result.Unchecked = append(w.result.Unchecked, text)
	}
}
