//go:build unix && !linux

package supervise

import "syscall"

// Attributes of a child: a group of its own.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
