package granary

import (
	"os"
	"runtime/debug"
	"strings"
	"syscall"
)

// wantHugePages asks the kernel to back the first so many bytes of the heap by huge pages. Go does not by itself, and where
// the kernel waits to be asked ("madvise", which most distributions choose) a node then waits for the translation of
// addresses more than for anything else (docs/adr/0020). GODEBUG=disablethp=1 leaves it out.
//
// The heap is asked for that much address space, the space is marked, and given back: nothing of it is touched, and Go uses it
// first when the heap grows.
func wantHugePages(bytes int64) {
	if strings.Contains(os.Getenv("GODEBUG"), "disablethp=1") {
		return
	}
	space := make([]byte, bytes)
	_ = syscall.Madvise(space, syscall.MADV_HUGEPAGE) // a kernel without them says so, and nothing is lost
	debug.FreeOSMemory()
}
