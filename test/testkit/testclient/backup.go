package testclient

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/test/testkit"
)

// NewRepository returns an empty place for backups.
func NewRepository(t *testing.T) *backup.Repository {
	return &backup.Repository{Store: archive.NewDir(vfs.Default, t.TempDir())}
}

// BackupSource describes the cluster to a backup.
func (c Client) BackupSource() backup.Cluster {
	return backup.Cluster{Conn: c.Conn, Timeout: testkit.Timeout, RetryFor: testkit.Timeout,
		Dial: func(address string) (backup.Conn, error) { return Dial(address) }}
}

// BackUp creates a backup.
func (c Client) BackUp(r *backup.Repository) *backup.Manifest {
	c.T.Helper()
	m, err := r.Create(c.T.Context(), c.BackupSource(), false)
	c.Must(err)
	return m
}

// Restore restores a backup into a new directory.
func (c Client) Restore(r *backup.Repository, o backup.RestoreOptions) (dir string) {
	c.T.Helper()
	o.Dir = c.T.TempDir()
	_, err := r.Restore(c.T.Context(), o)
	c.Must(err)
	return o.Dir
}
