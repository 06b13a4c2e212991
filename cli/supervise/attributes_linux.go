package supervise

import "syscall"

// Attributes of a child: a group of its own, and the kernel ends it with the supervisor, even while it cannot see that
// its standard input has ended. The thread that starts it must stay.
func Attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
