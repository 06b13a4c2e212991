package sql

import (
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Reserving writes no file, so /proc can stand for a directory that is not on a tmpfs.
func TestTempSpaceOnATmpfsIsCappedByDefault(t *testing.T) {
	mounts, _ := os.ReadFile("/proc/mounts")
	if !strings.Contains(string(mounts), " /dev/shm tmpfs ") {
		t.Skip("/dev/shm is not a tmpfs")
	}
	for _, c := range []struct {
		dir         string
		limit, want int64
	}{
		{"/dev/shm", DefaultTempBytes, 4 << 30},
		{"/dev/shm", 8 << 30, 8 << 30},
		{"/proc", DefaultTempBytes, DefaultTempBytes},
	} {
		t.Setenv("TMPDIR", c.dir)
		space := TempSpace{Limit: c.limit, disk: &sizedDisk{usage: vfs.DiskUsage{AvailBytes: 1 << 40, TotalBytes: 1 << 40}}}
		var err error
		for err == nil {
			err = space.Reserve(1 << 20)
		}
		if space.size < c.want || space.size > c.want+checkSpaceEvery {
			t.Errorf("%s with a limit of %d: reserved %d bytes, want %d: %v", c.dir, c.limit, space.size, c.want, err)
		}
	}
}
