// Package testdisk has file systems for tests of whole nodes, and searches their files for erased data.
package testdisk

import (
	"cmp"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Reserve is the disk reserve for a node on a [Volume].
const Reserve = 128 << 20

// Volume is a disk that holds only a data directory, so its free space follows what the node writes and deletes.
type Volume struct {
	vfs.FS
	Dir  string
	Size atomic.Int64 // 0 for plenty
}

// Used returns the size of all files.
func (v *Volume) Used() (bytes int64) {
	_ = filepath.WalkDir(v.Dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if info, err := d.Info(); err == nil { // files come and go
				bytes += info.Size()
			}
		}
		return nil
	})
	return bytes
}

// GetDiskUsage implements [vfs.FS].
func (v *Volume) GetDiskUsage(string) (vfs.DiskUsage, error) {
	size := cmp.Or(v.Size.Load(), 1<<40)
	return vfs.DiskUsage{AvailBytes: uint64(max(size-v.Used(), 0)), TotalBytes: uint64(size)}, nil
}
