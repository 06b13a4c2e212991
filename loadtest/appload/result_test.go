package appload

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// frozenNode never answers.
type frozenNode struct{ grpc.ClientConnInterface }

func (frozenNode) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func TestVerifyObeysTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Feed{spec: &appv1.Spec{}, o: Options{Timeout: 3 * time.Second}}
		begin := time.Now()
		_, err := f.Verify(t.Context(), frozenNode{}, time.Minute, func(int, int) {})
		if err == nil || time.Since(begin) != f.o.Timeout {
			t.Errorf("got %v after %v", err, time.Since(begin))
		}
	})
}

func TestTrafficDescribesOneRun(t *testing.T) {
	f := &Feed{spec: &appv1.Spec{App: "cards"}, traffic: newTraffic()}
	f.replay = &replay{rows: make([]*replayed, 10), sent: 1000}
	f.traffic.Events["payment"] = 25
	e := &Event{kind: &eventType{}}
	untrained := &appv1.Decision{Outcome: "approve", Scores: []*appv1.Score{{}}}
	for range 2 { // the second is a duplicate
		f.acknowledge(e, &appv1.SendEventsResponse{Decisions: []*appv1.Decision{untrained}}, 0)
	}
	got := strings.Join(f.TakeTraffic().LeftOut, "\n")
	for _, want := range []string{"1 of 1 decisions", "leave out its cost", "granary app show cards", "files 3 times"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
}
