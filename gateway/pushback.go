package gateway

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/granary-dev/granary/gateway/answer"
)

// The headers by which gRPC's own retries and a server speak.
const (
	pushbackHeader = "grpc-retry-pushback-ms"
	attemptsHeader = "grpc-previous-rpc-attempts"
)

// longestPushback bounds the pause that a client is asked to make.
const longestPushback = 5 * time.Second

// pushBack tells gRPC's retry policies in the trailer what RetryInfo tells people's code: when to try again. A policy has
// five attempts and no more, and one that is told always the same would have used them up within an election; so the pause is
// four times as long after each attempt.
func pushBack(ctx context.Context, after time.Duration) {
	if after <= 0 {
		return
	}
	pause := pushback(after, previousAttempts(ctx))
	if end, ok := ctx.Deadline(); ok && pause > longestPushback && time.Until(end) <= pause {
		pause = -time.Millisecond // no retry, or the client would report its deadline instead of a lasting cause
	}
	// It fails for calls that did not come by gRPC, which read RetryInfo.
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
