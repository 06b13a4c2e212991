package replication

import (
	"log/slog"
	"strings"
	"testing"
)

func TestQuorumLossIsLogged(t *testing.T) {
	c := three(t)
	var log strings.Builder
	leader := c.leader()
	leader.host.Logger = slog.New(slog.NewTextHandler(&log, nil))
	leader.cut = map[uint64]bool{1: true, 2: true, 3: true}
	c.pass(3 * electionTicks)
	if !strings.Contains(log.String(), `since quorum is not active" shard=1`) {
		t.Errorf("log: %s", &log)
	}
}

func TestRaftLogIsRateLimited(t *testing.T) {
	var log strings.Builder
	h := NewHost(1)
	h.Logger = slog.New(slog.NewTextHandler(&log, nil))
	for i := range uint64(100 + logBurst) {
		raftLogger{h, 1 + i}.Warningf("warning %d", i)
	}
	for range 2 {
		raftLogger{h, 1}.Error("another kind")
	}
	h.ticks += logWindowTicks
	raftLogger{h, 1}.Warningf("warning %d", 0)
	if got := log.String(); strings.Count(got, "\n") != logBurst+2 || !strings.HasSuffix(got, "suppressed=100\n") {
		t.Errorf("log: %s", got)
	}
}
