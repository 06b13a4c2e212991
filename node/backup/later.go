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
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
)

// laterDir holds the states of later backups while a restore runs.
const laterDir = "tmp-later"

var errOtherTimeline = errors.New("it is of another timeline, so its revocations are kept but its deletions are not " +
	"listed; to list them, restore the last backup that both timelines share into another directory")

// laterState is the state at the end of a backup that is newer than the restored moment.
type laterState struct {
	*restoration
	// changes is nil unless the backup continues the restored timeline. Otherwise only the credentials are loaded.
	*changes
}

// openLater loads a backup without its segments, once.
func (w *restoration) openLater(ctx context.Context, m *Manifest, sameTimeline bool) (*laterState, error) {
	if l := w.later[m]; l != nil {
		return l, nil
	}
	if m.Version > clusterversion.Latest {
		return nil, errors.New("it was written by a later version of Granary")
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
	if !sameTimeline {
		home := state.table.Shard("", credentialsGrain.Kind, credentialsGrain.Key)
		ends = ends[home-1 : home]
	}
	l := &laterState{restoration: state}
	err = state.rebuild(ctx, ends)
	if err == nil && sameTimeline {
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

// compareWithLater keeps the revocations and lists the deletions that followed the restored moment. It reads the
// newest readable backup of each cluster. A corrupt one must not prevent the restore, as it may be the reason for it.
func (w *restoration) compareWithLater(ctx context.Context) error {
	backups, damaged, err := w.List(ctx)
	if err != nil {
		return err
	}
	for _, d := range damaged {
		if d.Backups[0] > w.target.ID {
			w.noteUnchecked(d.Backups[0], d)
		}
	}
	backups = slices.DeleteFunc(backups, func(m *Manifest) bool { return m.ID <= w.target.ID })
	if w.base != w.target {
		backups = slices.Insert(backups, 0, w.target)
	}
	clusters, listed := map[string]bool{}, map[string]bool{}
	for _, m := range slices.Backward(backups) {
		if clusters[m.ClusterID] && (listed[m.ClusterID] || m != w.target) {
			continue
		}
		l, credentials, err := w.readLater(ctx, m)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			w.noteUnchecked(m.ID, err)
			continue
		}
		clusters[m.ClusterID] = true
		err = w.keepRevocations(credentials, l.changes != nil)
		if err != nil {
			return err
		}
		if l.changes == nil {
			w.noteUnchecked(m.ID, errOtherTimeline)
			continue
		}
		listed[m.ClusterID] = true
		err = w.listErasures(ctx, l)
		if err != nil {
			return err
		}
	}
	return w.writeErasures(ctx)
}

func (w *restoration) readLater(ctx context.Context, m *Manifest) (*laterState, *authv1.Registry, error) {
	sameTimeline := true
	var err error
	if m != w.target {
		sameTimeline, err = w.continues(ctx, m, w.target)
	}
	if err != nil {
		return nil, nil, err
	}
	l, err := w.openLater(ctx, m, sameTimeline)
	if err != nil {
		return nil, nil, err
	}
	credentials, err := l.credentials()
	return l, credentials, err
}

func (w *restoration) noteUnchecked(id string, cause error) {
	w.result.Unchecked = append(w.result.Unchecked, fmt.Sprintf("backup %s: %v", id, cause))
}
