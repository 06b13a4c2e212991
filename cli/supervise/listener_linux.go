package supervise

import (
	"errors"
	"net"
	"syscall"
)

// sharedListener is a child's copy of the supervisor's socket.
type sharedListener struct{ *net.TCPListener }

func shared(l net.Listener) net.Listener {
	if tcp, ok := l.(*net.TCPListener); ok {
		return sharedListener{tcp}
	}
	return l
}

// Close also stops the supervisor's copy from listening. Calls to a drained node would otherwise connect and hang.
func (l sharedListener) Close() error {
	socket, err := l.File()
	closeErr := l.TCPListener.Close() // first, so that Accept returns net.ErrClosed
	if err != nil {
		return errors.Join(err, closeErr)
	}
	defer socket.Close()
	return errors.Join(closeErr, syscall.Shutdown(int(socket.Fd()), syscall.SHUT_RD))
}
