//go:build !arm

package writeback

import (
	"os"
	"syscall"
)

// start first waits for the previous step, which keeps the disk's queue short. A failure only loses the smoothing.
func start(f *os.File) {
	const waitBefore, write = 1, 2
	_ = syscall.SyncFileRange(int(f.Fd()), 0, 0, waitBefore|write)
}
