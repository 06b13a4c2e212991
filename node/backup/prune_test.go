package backup

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/archive"
)

// lockedStore is a versioned bucket that refuses to delete the names with a prefix.
type lockedStore struct {
	archive.Store
	protected string
}

func (s lockedStore) Stat(ctx context.Context, name string) (archive.Object, error) {
	o, err := s.Store.Stat(ctx, name)
	o.Versioned = true
	return o, err
}

func (s lockedStore) Delete(ctx context.Context, name string) error {
	if strings.HasPrefix(name, s.protected) {
		return archive.Failure(s, name, errors.New("access denied"))
	}
	return s.Store.Delete(ctx, name)
}

func TestPruneInALockedBucket(t *testing.T) {
	ctx, dir := t.Context(), archive.NewDir(vfs.NewMem(), "b")
	for n := 1; n <= 2; n++ {
		m := example(n, "c")
		data, _ := m.encode()
		must(t, archive.PutBytes(ctx, dir, manifestObject(m.ID), data))
		for name := range m.objects() {
			must(t, archive.PutBytes(ctx, dir, name, []byte{0}))
		}
	}
	r := &Repository{Store: lockedStore{dir, "backups/"}}
	_, err := r.Prune(ctx, PruneOptions{Keep: 1})
	if chunks, _ := dir.List(ctx, "chunks/"); err == nil || len(chunks) != 2 {
		t.Errorf("a backup that cannot be deleted must keep its objects: %v, %v", chunks, err)
	}
	r.Store = lockedStore{dir, "locks/"}
	p, err := r.Prune(ctx, PruneOptions{Keep: 1})
	if must(t, err); !p.Versioned || len(p.Deleted) != 1 {
		t.Errorf("got %+v", p)
	}
}
