package loadcalls

import (
	"context"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// caller makes the calls of a run.
type caller struct {
	tally  *tally
	giveUp time.Duration
}

// call repeats a call after temporary errors, and counts its outcome.
func (c caller) call(ctx context.Context, conn grpc.ClientConnInterface, call Call) client.BatchResult {
	ctx, cancel := context.WithTimeout(ctx, c.giveUp)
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
