package client

import (
	"context"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/defaults"
	"github.com/granary-dev/granary/internal/retry"
)

const attemptTimeout = 30 * time.Second

// retryFor repeats attempt after temporary errors, until giveUp has passed since the first or would pass during the
// pause that the node asks for. It returns the last error.
func retryFor(ctx context.Context, giveUp time.Duration, attempt func() error) error {
	var since time.Time
	for pause := minPause; ; pause = retry.Next(pause, minPause, time.Second) {
		err := attempt()
		if err == nil {
			return nil
		}
		defaults.Set(&since, time.Now())
		asked, again := pauseAsked(err)
		if !again && status.Code(err) != codes.DeadlineExceeded || time.Since(since) >= giveUp-asked {
			return err
		}
		if !retry.Sleep(ctx, max(retry.Jitter(pause, rand.Float64()), asked)) {
			return err
		}
	}
}

// retryCall retries an idempotent method.
func retryCall[Req, Res any](
	ctx context.Context, giveUp time.Duration, call func(context.Context, Req, ...grpc.CallOption) (Res, error), req Req,
) (res Res, err error) {
	err = retryFor(ctx, giveUp, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, min(giveUp, attemptTimeout))
		defer cancel()
		res, err = call(ctx, req)
		return err
	})
	return res, err
}
