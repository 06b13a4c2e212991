package loadcalls

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/base/rpcretry"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// callers is a [driver.Producer] that makes concurrent unary calls, over all connections in turn.
type callers struct {
	tally   *tally
	conns   []grpc.ClientConnInterface
	giveUp  time.Duration
	count   int64
	idle    *semaphore.Weighted
	sent    int
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
}

func newCallers(t *tally, o driver.Options) *callers {
	c := &callers{tally: t, conns: o.Conns, giveUp: o.GiveUp, count: int64(o.Window)}
	c.idle = semaphore.NewWeighted(c.count)
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// Send implements [driver.Producer].
func (c *callers) Send(ctx context.Context, batch []Call, done func(client.BatchResult)) error {
	if len(batch) != 1 {
		return errors.New("calls of actors cannot be batched")
	}
	err := c.idle.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	conn := c.conns[c.sent%len(c.conns)]
	c.sent++
	c.running.Go(func() {
		defer c.idle.Release(1)
		done(c.call(conn, batch[0]))
	})
	return nil
}

// call repeats a call after temporary errors, and counts its outcome.
func (c *callers) call(conn grpc.ClientConnInterface, call Call) client.BatchResult {
	ctx, cancel := context.WithTimeout(c.ctx, c.giveUp)
	defer cancel()
	var response *appv1.CallActorResponse
	attempts := uint64(0)
	err := rpcretry.Call(ctx, c.giveUp, func() (err error) {
		attempts++
		response, err = appv1.NewActorServiceClient(conn).CallActor(ctx, call)
		return err
	})
	result, st := client.BatchResult{Events: 1}, status.Convert(err)
	if response.GetDuplicate() {
		result.Duplicates = 1
	}
	o := outcome{retries: attempts - 1, reason: st.Message()}
	switch {
	case err == nil:
		o.fate = succeeded
	case isRejection(st):
		o.fate = rejected
	case st.Code() == codes.Canceled:
		o.fate, o.reason = failed, "no result before the run ended"
		result.Exceptions = []client.Exception{{Err: client.ErrUnknown}}
	case rpcretry.Allowed(st.Code()):
		o.fate, o.reason = failed, "no result after retries: "+st.Message()
		result.Exceptions = []client.Exception{{Err: client.ErrUnknown}}
	default:
		o.fate = failed
		result.Exceptions = []client.Exception{{Err: err}}
	}
	c.tally.add(call, o)
	return result
}

func isRejection(st *status.Status) bool {
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.Reason == answer.Rejected
		}
	}
	return false
}

// Flush implements [driver.Producer].
func (c *callers) Flush(ctx context.Context) error {
	err := c.idle.Acquire(ctx, c.count)
	if err == nil {
		c.idle.Release(c.count)
	}
	return err
}

// Close implements [driver.Producer].
func (c *callers) Close() error {
	c.stop()
	c.running.Wait()
	return nil
}

// Stats implements [driver.Producer]. Unary calls have no stream that could reconnect.
func (c *callers) Stats() client.Stats { return client.Stats{} }
