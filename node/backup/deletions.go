package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// redactionVersion is the first cluster version with redactions, and with markers for the grains outside apps.
const redactionVersion = 8

var deletionType = string(proto.MessageName(&pb.Deletion{}))

// deletion is a user's request that a later backup has recorded, and that the restored state lacks.
type deletion struct {
	// erasure is nil unless it is the erasure of a key.
	erasure *pb.Deletion
	// partOf is the erasure that has deleted the grain together with its key, or nil.
	partOf *deletion
	// grain is zero unless the restored state has it.
	grain grains.Ref
	kept  bool
}

// deletions has each by the grain that marks it. Only the hashes of keys are recorded.
type deletions map[grains.Ref]*deletion

// of adds the deletion if it is new.
func (all deletions) of(marker grains.Ref) *deletion {
	if all[marker] == nil {
		all[marker] = &deletion{}
	}
	return all[marker]
}

func markerOf(name string, hash uint64) grains.Ref {
	return grains.Ref{Kind: app.DeletionsKind, Key: name + "/" + strconv.FormatUint(hash, 16)}
}

// findDeletions reads the journals of the newest backup of each cluster. The removal of an app erases its record of
// deletions, so it then reads the backups before that too.
func (w *restoration) findDeletions(ctx context.Context, later []*Manifest) error {
	w.deletions = deletions{}
	complete := map[string]bool{}
	w.begin("finding later deletions", len(later))
	for _, m := range slices.Backward(later) {
		w.advance(1, 0)
		if complete[m.ClusterID] {
			continue
		}
		removed, err := w.readDeletions(ctx, m)
		if ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			w.noteUnchecked(m.ID, err)
		}
		complete[m.ClusterID] = err == nil && len(removed) == 0
		w.result.ReturnedApps = append(w.result.ReturnedApps, removed...)
	}
	w.result.ReturnedApps = slices.Compact(slices.Sorted(slices.Values(w.result.ReturnedApps)))
	return nil
}

// deletionReader reads one later backup.
type deletionReader struct {
	*restoration
	sameTimeline bool
	// logged has the erasures by the grain and seq of their records.
	logged  map[string]*deletion
	removed []string
}

// readDeletions adds those of a backup, and returns the restored apps that it shows as removed.
func (w *restoration) readDeletions(ctx context.Context, m *Manifest) (removed []string, err error) {
	r := &deletionReader{restoration: w, logged: map[string]*deletion{}}
	r.sameTimeline, err = w.isContinuedBy(ctx, m)
	if err != nil {
		return nil, err
	}
	for _, s := range m.Shards {
		from := entry.Position{Index: s.SplitIndex + 1}
		if r.sameTimeline {
			from = w.cutOf(s)
		}
		err = errors.Join(err, w.retained(ctx, m, s, from, func(_ uint64, rec *entry.Record, _ bool) error {
			return r.add(rec)
		}))
	}
	return r.removed, err
}

// isUndone reports whether the restored state lacks a record. On another timeline, it compares the record's time with
// that of a restored grain that the same request has changed.
func (r *deletionReader) isUndone(rec *entry.Record, changed grains.Ref) (bool, error) {
	if r.sameTimeline {
		return true, nil
	}
	head, err := headOf(r.shardOf(changed), changed)
	return rec.Time > head.Time, err
}

func (r *deletionReader) add(rec *entry.Record) error {
	removesApp := rec.Kind == app.RegistryKind && rec.Event == removeAppType
	if rec.Type != entry.Input || !removesApp && (rec.Kind != app.DeletionsKind || rec.Event != deletionType) {
		return nil
	}
	g := grainOf(rec)
	name, _, isKeyed := strings.Cut(g.Key, "/")
	if g.Key == app.ErasureLogKey(name) {
		return r.addLogged(rec, name)
	}
	undone, err := r.isUndone(rec, g)
	switch {
	case err != nil || !undone:
	case removesApp:
		var restored bool
		if restored, err = r.has(g); restored {
			r.removed = append(r.removed, name)
		}
	case isKeyed:
		r.deletions.of(g)
	}
	return err
}

// addLogged takes the record of an erasure, or that of a grain which goes with it.
func (r *deletionReader) addLogged(rec *entry.Record, name string) error {
	logged := &pb.Deletion{}
	if err := logged.UnmarshalVT(rec.Payload); err != nil {
		return err
	}
	marker := markerOf(name, logged.Hash)
	if logged.Seq != 0 {
		if parent := r.logged[fmt.Sprint(name, "/", logged.Seq)]; parent != nil {
			r.deletions.of(marker).partOf = parent
		}
		return nil
	}
	undone, err := r.isUndone(rec, marker)
	if err != nil || !undone {
		return err
	}
	d := r.deletions.of(marker)
	if !d.erasure.GetWithOwners() {
		d.erasure = logged
	}
	r.logged[fmt.Sprint(name, "/", rec.Seq)] = d
	return nil
}

// has reports whether the restored state has a grain.
func (w *restoration) has(g grains.Ref) (bool, error) {
	head, err := headOf(w.shardOf(g), g)
	return head.Seq > 0, err
}
