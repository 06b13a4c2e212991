package commands

import (
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// TestUnreachable: what a node said came from a node, though the connection is not known to stand at that moment.
func TestUnreachable(t *testing.T) {
	conn, err := grpc.NewClient("127.0.0.1:1", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	n := &nodeConn{connection: conn}
	for _, code := range []codes.Code{codes.DeadlineExceeded, codes.Unavailable} {
		silent := status.New(code, "late")
		said, err := silent.WithDetails(&errdetails.ErrorInfo{Reason: "LATE"})
		if err != nil {
			t.Fatal(err)
		}
		if !n.unreachable(silent, silent.Err()) {
			t.Errorf("%v of nobody is taken for an answer", code)
		}
		if n.unreachable(said, said.Err()) {
			t.Errorf("%v of a node is taken for silence", code)
		}
	}
}

func TestStartingNodeIsUnreachable(t *testing.T) {
	fake := startFake(t)
	fake.setMode("starting")
	s := &session{t: t, target: fake.address, dir: "none"}
	const event = `{"specversion":"1.0","id":"1","source":"/s","type":"Charged","subject":"account/1"}`
	for _, line := range []string{
		"status", "status --watch", "top", "node ls", "kind ls -o json", "grain get account/1", "tail account",
		"ask account/1 Charged --wait 50ms", "publish --retry-for 50ms", "load run probe",
	} {
		got := s.granary(line+" --target", event)
		for _, want := range []string{"NODE_STARTING", "waiting for 2 more nodes", "\nexit 3\n"} {
			if !strings.Contains(got, want) {
				t.Errorf("granary %s: want %q in:\n%s", line, want, got)
			}
		}
	}
}
