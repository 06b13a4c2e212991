package gateway

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// peerClosed reports whether a client has closed its connection, even if its request is still unread.
func peerClosed(c net.Conn) (closed bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && ready > 0
	})
	return closed
}
