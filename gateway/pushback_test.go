package gateway_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/granary-dev/granary/actors"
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
