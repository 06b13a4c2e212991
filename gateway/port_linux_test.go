package gateway

import (
	"log/slog"
	"syscall"
	"testing"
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
