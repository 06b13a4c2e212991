package sql

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

type sizedDisk struct {
	vfs.FS
	usage vfs.DiskUsage
}

func (d *sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) { return d.usage, nil }

func TestTempSpaceLeavesRoomOnTheDisk(t *testing.T) {
	for total, want := range map[uint64]uint64{20 << 30: 3 << 30, 4608 << 20: 1 << 30, 2 << 30: 512 << 20} {
		disk := &sizedDisk{usage: vfs.DiskUsage{AvailBytes: total, TotalBytes: total}}
		space := TempSpace{Limit: 1 << 40, disk: disk}
		for space.Reserve(1<<20) == nil {
			disk.usage.AvailBytes -= 1 << 20
		}
		if free := disk.usage.AvailBytes; free > want || free < want-checkSpaceEvery {
			t.Errorf("%d of %d bytes are free, want about %d", free, total, want)
		}
	}
}
