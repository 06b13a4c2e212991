package gateway_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// TestPushback: who is asked to try again hears when in gRPC's own way too, and later after each attempt.
func TestPushback(t *testing.T) {
	n := start(t)
	n.refuse = func(_ uint64, b *actors.Batch) { b.Refused = actors.NoLeader }
	for attempts, want := range map[string]string{"": "100", "1": "400", "3": "5000", "x": "100", "-1": "100", "99": "5000"} {
		ctx := t.Context()
		if attempts != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, "grpc-previous-rpc-attempts", attempts)
		}
		var trailer metadata.MD
		_, err := n.events.Publish(ctx, &granaryv1.PublishRequest{Events: []*granaryv1.Event{charged("box/1", "a", 1)}}, grpc.Trailer(&trailer))
		if got := trailer.Get("grpc-retry-pushback-ms"); err == nil || len(got) != 1 || got[0] != want {
			t.Errorf("after %q attempts: asked for a pause of %v, want %s; %v", attempts, got, want, err)
		}
	}
}

func TestPushbackDoesNotHideFullDisk(t *testing.T) {
	n := start(t)
	n.refuse = func(_ uint64, b *actors.Batch) { b.Refused = actors.DiskFull }
	for timeout, want := range map[time.Duration]string{10 * time.Second: "-1", time.Hour: "10000"} {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		var trailer metadata.MD
		_, err := n.events.Publish(ctx, &granaryv1.PublishRequest{Events: []*granaryv1.Event{charged("box/1", "a", 1)}},
			grpc.Trailer(&trailer))
		cancel()
		if got := trailer.Get("grpc-retry-pushback-ms"); len(got) != 1 || got[0] != want {
			t.Errorf("with a timeout of %v: pushback %v, want %s; %v", timeout, got, want, err)
		}
	}
}

func TestRefusalsThatNoRetryCuresInTimeStopRetryPolicies(t *testing.T) {
	for _, c := range []struct {
		name    string
		refusal answer.Refusal
		want    []string
	}{
		{"a busy key", answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.KeyOverloaded}, []string{"-1"}},
		{"a pause that ends too late", answer.Refusal{Code: codes.ResourceExhausted, RetryAfter: 5 * time.Second},
			[]string{"-1"}},
		{"a code that no policy retries", answer.Refusal{Code: codes.NotFound}, nil},
	} {
		n := start(t, inspecting(func(context.Context, string, any) error { return &c.refusal }))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		var trailer metadata.MD
		_, err := n.grains.Get(ctx, &granaryv1.GetRequest{Grain: "box/1"}, grpc.Trailer(&trailer))
		cancel()
		got := trailer.Get("grpc-retry-pushback-ms")
		if status.Code(err) != c.refusal.Code || !slices.Equal(got, c.want) {
			t.Errorf("%s: pushback %v, want %v; %v", c.name, got, c.want, err)
		}
	}
}
