package rpcretry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

func TestCall(t *testing.T) {
	const ms = time.Millisecond
	busy, _ := status.New(codes.ResourceExhausted, "").WithDetails(
		&errdetails.RetryInfo{RetryDelay: durationpb.New(400 * ms)})
	limit, _ := status.New(codes.ResourceExhausted, "").WithDetails(&errdetails.ErrorInfo{Reason: "KEY_OVERLOADED"})
	for _, c := range []struct {
		err           error
		timeout, want time.Duration
	}{
		{nil, time.Hour, 0},
		{status.Error(codes.NotFound, ""), time.Hour, 0},
		{status.Error(codes.Unavailable, ""), time.Hour, (20 + 40 + 80 + 160 + 320) * ms},
		{limit.Err(), time.Hour, 0},
		{busy.Err(), time.Hour, 800 * ms},
		{busy.Err(), 50 * ms, 50 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			start := time.Now()
			err := Call(ctx, time.Second, func() error { return c.err })
			if status.Code(err) != status.Code(c.err) || time.Since(start) != c.want {
				t.Errorf("got %v after %v, want %v after %v", err, time.Since(start), c.err, c.want)
			}
		})
	}
}
