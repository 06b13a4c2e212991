package gateway

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/granary-dev/granary/cluster/routing/answer"
)

// The headers by which gRPC's own retries and a server speak.
const (
	pushbackHeader = "grpc-retry-pushback-ms"
	attemptsHeader = "grpc-previous-rpc-attempts"
)

const (
	// longestPushback bounds the pause that a client is asked to make.
	longestPushback = 5 * time.Second
	// shortestAttempt is the time that must be left after the pause.
	shortestAttempt = 20 * time.Millisecond
	// noRetry is the pause that stops a retry policy.
	noRetry = -time.Millisecond
)

// pushBack tells gRPC's retry policies in the trailer what RetryInfo tells other callers: whether and when to retry.
// A policy has five attempts, which a constant pause would use up within an election, so the pause quadruples.
func pushBack(ctx context.Context, code codes.Code, after time.Duration) {
	if after <= 0 && code != codes.ResourceExhausted || grpc.ServerTransportStreamFromContext(ctx) == nil {
		return
	}
	pause := pushback(after, previousAttempts(ctx))
	deadline, limited := ctx.Deadline()
	// A policy would sleep beyond the deadline, and then report that instead of the refusal.
	if after <= 0 || limited && time.Until(deadline) < pause+shortestAttempt {
		pause = noRetry
	}
	// It fails only if the call has ended.
	_ = grpc.SetTrailer(ctx, metadata.Pairs(pushbackHeader, strconv.FormatInt(pause.Milliseconds(), 10)))
}

// previousAttempts returns how often a gRPC retry policy has already sent this call.
func previousAttempts(ctx context.Context) (attempts int) {
	if v := metadata.ValueFromIncomingContext(ctx, attemptsHeader); len(v) == 1 {
		attempts, _ = strconv.Atoi(v[0])
	}
	return attempts
}

// refuseRetry rejects automatic retries of a method that would take effect twice. Deployed clients have
// retry policies that cover whole services.
func (e *endpoint) refuseRetry(ctx context.Context) error {
	if !e.NoRetries || previousAttempts(ctx) == 0 {
		return nil
	}
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NotIdempotent,
		Message: e.Name + " must not be retried automatically: check whether the first attempt took effect, " +
			"and remove the method from the client's retry policy"}
}

// pushback is the pause after so many attempts before.
func pushback(first time.Duration, attempts int) time.Duration {
	pause := first
	for range min(max(attempts, 0), 10) {
		pause *= 4
	}
	return max(min(pause, longestPushback), first)
}
