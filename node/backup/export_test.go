package backup

import (
	"context"
	"errors"

	"github.com/granary-dev/granary/persistence/archive"
)

// SetVersion makes a backup pass for one of an earlier cluster version.
func (r *Repository) SetVersion(ctx context.Context, m *Manifest, version uint32) error {
	m.Version = version
	data, err := m.encode()
	return errors.Join(err, r.Store.Delete(ctx, manifestObject(m.ID)),
		archive.PutBytes(ctx, r.Store, manifestObject(m.ID), data))
}
