package gateway

import (
	"log/slog"
	"net"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
)

func TestConnectionLimitFollowsRlimit(t *testing.T) {
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 256, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) }()
	p := newPort(Limits{Connections: 10_000}, slog.New(slog.DiscardHandler), nil)
	if p.limits.Connections > 128 {
		t.Errorf("%d connections are allowed with 256 descriptors", p.limits.Connections)
	}
}

func TestClosedPeerIsSeenBeforeItsRequestIsRead(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	must(err)
	_, err = client.Write([]byte("POST / HTTP/1.1\r\n\r\n"))
	must(err)
	server, err := l.Accept()
	must(err)
	defer server.Close()
	if peerClosed(server) {
		t.Error("a client that waits counts as gone")
	}
	must(client.Close())
	testkit.Eventually(t, "the client counts as gone", func() bool { return peerClosed(server) })
}
