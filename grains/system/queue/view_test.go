package queue

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

func TestViewSendsOnlyCommittedRowsOnce(t *testing.T) {
	// Each letter is an envelope that fills half a part.
	stage := func(version uint64, continues bool, keys string) *viewv1.Stage {
		s := &viewv1.Stage{Version: version, Continues: continues}
		for _, key := range keys {
			s.Envelopes = append(s.Envelopes,
				&brokerv1.Envelope{Grain: "topic/" + string(key), Type: "a.B", Payload: make([]byte, partBytes/2)})
		}
		return s
	}
	commit := func(s *viewv1.Stage) *viewv1.Commit { return &viewv1.Commit{Stage: s} }
	kind, state := viewKind.MustDefine(), &viewv1.State{}
	for i, step := range []struct {
		event proto.Message
		sent  string
	}{
		{commit(stage(0, false, "a")), "a"},
		{commit(stage(0, false, "a")), ""}, // a retry, or another runner
		{stage(1, false, "xx"), ""},
		{&viewv1.Drain{}, ""},
		{stage(2, false, "bc"), ""},       // another runner takes over
		{commit(stage(2, true, "x")), ""}, // the first one is fenced off
		{stage(3, true, "de"), ""},
		{commit(stage(4, true, "f")), "bc"},
		{stage(5, false, "x"), ""},
		{&viewv1.Drain{}, "de"},
		{commit(stage(6, false, "g")), "fg"},
		{&viewv1.Drain{}, ""},
		{&viewv1.Stop{Token: "granary.views/registry#1"}, "registry"},
		{commit(stage(0, false, "x")), ""},
	} {
		typ, _ := kind.Event(string(proto.MessageName(step.event)))
		out := new(grains.Runner).Run(typ, grains.Input{Seq: uint64(i + 1)}, state, step.event)
		var sent strings.Builder
		for _, e := range out.Effects {
			sent.WriteString(e.To.Key)
		}
		if out.Err != nil || sent.String() != step.sent {
			t.Fatalf("step %d sent %q, %v; want %q", i, sent.String(), out.Err, step.sent)
		}
	}
}
