package main

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// endWithParent keeps a server from outliving a killed benchmark.
func endWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

func checkMachine(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("-dir %s: %w", dir, err)
	}
	if fs.Type == unix.TMPFS_MAGIC {
		fmt.Fprintf(os.Stderr, "warning: %s is in memory, so fsync costs nothing; choose a disk with -dir\n", dir)
	}
	return nil
}
