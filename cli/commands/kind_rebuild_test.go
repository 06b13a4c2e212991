package commands

import (
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cluster/routing/answer"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// fakeRebuild behaves as the name of the kind says.
type fakeRebuild struct {
	granaryv1.UnimplementedRepairServiceServer
}

func (fakeRebuild) RebuildKind(req *granaryv1.RebuildKindRequest, s granaryv1.RepairService_RebuildKindServer) error {
	p := &granaryv1.RebuildKindResponse{Version: 2, Events: 10, Replaced: 3, Unchanged: 1, ResumeToken: "half"}
	var end error
	switch {
	case req.ResumeToken == "wrong":
		return answer.Invalid(answer.InvalidPosition, "resume_token", "it is from another rebuild")
	case req.Kind == "stateless":
		return answer.InvalidCode(codes.FailedPrecondition, answer.NotRunnable, "kind", "nothing to rebuild")
	case req.Kind == "failing":
		p.Failed, p.Failures = 1, []*granaryv1.RebuildFailure{{Grain: "failing/1", Reason: "seq 2"}}
	case req.Kind == "flaky" && req.ResumeToken == "":
		end = status.Error(codes.Unavailable, "no leader")
	case req.Kind == "slow":
		end = &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NotRunnable, Message: "did not return"}
	case req.Kind == "canceled":
		end = status.Error(codes.Canceled, "")
	}
	if err := s.Send(p); err != nil {
		return err
	}
	return end
}

func TestKindRebuildCommand(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	granaryv1.RegisterRepairServiceServer(server, fakeRebuild{})
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	s := &session{t: t, dir: t.TempDir(), target: l.Addr().String()}
	for line, wants := range map[string][]string{
		"cart":                   {"add --yes", "exit 2"},
		"cart -y":                {"cart with version 2: 10 events replayed, 3 states replaced, 1 unchanged", "exit 0"},
		"cart -y -o json":        {`"replaced": 3`, `"failures": []`},
		"cart -y --resume wrong": {"next: omit --resume", "exit 1"},
		"stateless -y":           {"NOT_RUNNABLE\nexit 1"},
		"failing -y":             {"  failing/1: seq 2\n", "1 grain kept the old state", "exit 1"},
		"flaky -y":               {"20 events replayed, 6 states replaced", "exit 0"},
		"slow -y":                {"did not return", "next: granary kind rebuild slow --yes --resume half", "exit 1"},
		"canceled -y":            {"next: granary kind rebuild canceled --yes --resume half --target ", "exit 1"},
	} {
		got := s.granary("kind rebuild "+line+" --target", "")
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q in it", line, got, want)
			}
		}
	}

}
