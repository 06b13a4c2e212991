package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
)

// A copy of a data directory has the same namespace as its original, and each would collect the other's segments.
// So before a node writes or deletes in the shared archive it replaces its claim, an empty object named
// SEQUENCE-RANDOM that it also records locally. The directory that finds a newer claim than its own stops.
const claimFile = "claim"

func claimSequence(claim string) uint64 {
	digits, _, _ := strings.Cut(claim, "-")
	n, _ := strconv.ParseUint(digits, 10, 64)
	return n
}

func (a *Archiver) renewClaim(ctx context.Context) error {
	a.claimMu.Lock()
	defer a.claimMu.Unlock()
	prefix := fmt.Sprintf("%s/claims/%d/", a.namespace(), a.cfg.Node)
	found, err := a.cfg.Shared.List(ctx, prefix)
	if err == nil && len(found) == 0 {
		err = a.checkSameArchive(ctx)
	}
	if err != nil {
		return err
	}
	data, err := archive.ReadAll(ctx, a.cfg.Local, claimFile)
	if err != nil && !errors.Is(err, archive.ErrNotFound) {
		return err
	}
	own := string(data)
	for _, o := range found {
		if other := o.Name[len(prefix):]; other != own && claimSequence(other) >= claimSequence(own) {
			return fmt.Errorf("a newer copy of this data directory has used %v: if that copy will never run again, "+
				"delete the object %s", a.cfg.Shared, o.Name)
		}
	}
	// Only a stored claim advances, so that failed attempts cannot overtake another copy.
	if own == "" || slices.ContainsFunc(found, func(o archive.Object) bool { return o.Name == prefix+own }) {
		own = fmt.Sprintf("%d-%016x", claimSequence(own)+1, a.cfg.Random())
		if err := archive.PutBytes(ctx, a.cfg.Local, claimFile, []byte(own)); err != nil {
			return err
		}
	}
	err = archive.PutBytes(ctx, a.cfg.Shared, prefix+own, nil)
	for _, o := range found {
		if err == nil {
			err = a.cfg.Shared.Delete(ctx, o.Name)
		}
	}
	return err
}

// checkSameArchive keeps a mistyped URL or an unmounted directory from splitting the history over two archives.
func (a *Archiver) checkSameArchive(ctx context.Context) error {
	var missing string
	for _, h := range a.histories() {
		for _, s := range slices.Backward(h.Segments) {
			if layout.IsLocal(s.Name) {
				continue
			}
			if _, err := a.cfg.Shared.Stat(ctx, s.Name); !errors.Is(err, archive.ErrNotFound) {
				return err
			}
			missing = s.Name
			break
		}
	}
	if missing == "" {
		return nil
	}
	return a.checkUsedArchive(ctx, missing)
}

// checkUsedArchive fails unless the archive that lacks a segment has any other object of the cluster.
func (a *Archiver) checkUsedArchive(ctx context.Context, missing string) error {
	n, _ := layout.Parse(missing)
	for _, prefix := range []string{a.namespace() + "/claims/", n.Namespace + "/"} {
		if found, err := a.cfg.Shared.List(ctx, prefix); err != nil || len(found) > 0 {
			return err
		}
	}
	return fmt.Errorf("%v lacks this cluster's segments, such as %s: correct --archive, or create an empty object "+
		"%s/emptied if all of them are gone for good", a.cfg.Shared, missing, n.Namespace)
}
