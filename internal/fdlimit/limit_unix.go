//go:build unix

package fdlimit

import "syscall"

// limit returns the soft limit, which Go raises to the hard limit at startup.
func limit() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return unlimited
	}
	return int(min(l.Cur, unlimited))
}
