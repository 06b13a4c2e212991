package transport

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Reasons of refusals between nodes.
const (
	OtherProtocol  = "PEER_OTHER_PROTOCOL"  // it speaks another version of what stands in peer.proto
	OtherCluster   = "PEER_OTHER_CLUSTER"   // the name or the id of its cluster is another
	OtherProcessor = "PEER_OTHER_PROCESSOR" // it was built for another GOARCH
	OtherVersion   = "PEER_OTHER_VERSION"   // its version is too far from this one's
	NoCluster      = "PEER_NO_CLUSTER"      // one of the two belongs to no cluster yet
	OldEpoch       = "PEER_OLD_EPOCH"       // it runs on an older copy of a data folder
	ClonedFolder   = "PEER_CLONED_FOLDER"   // two processes run on copies of one data folder
	NotMember      = "PEER_NOT_MEMBER"      // the owner does not take it; the message says why
	OtherNode      = "PEER_OTHER_NODE"      // another node is meant than the one that is reached
	BadFrame       = "PEER_BAD_FRAME"       // what it sent is no frame of a link
	BadImage       = "PEER_BAD_IMAGE"       // the bytes of an image are not those that were sent
	Replaced       = "PEER_REPLACED"        // the node has made another link since
	Closing        = "PEER_CLOSING"         // the node stops; retry
	GivenUp        = "PEER_IMAGE_GIVEN_UP"  // the sender of an image has stopped in the middle
	Busy           = "PEER_BUSY"            // as many images as allowed are under way; retry
	Stalled        = "PEER_STALLED"         // nothing came of an image for too long; retry
	Internal       = "PEER_INTERNAL"        // a bug, or a failure that has no reason of its own
)

// Domain of every ErrorInfo.
const domain = "granary.dev"

// Errors of a call that was not sent. All but ErrTooLarge may be retried.
var (
	ErrUnlinked   = errors.New("not connected to the node")
	ErrOverloaded = errors.New("the send queue for the node is full")
	ErrTooLarge   = errors.New("the message exceeds the transport's size limit")
	ErrClosed     = errors.New("the transport is closed")
)

// Refusal is why a node does not do what another wants. It is an error, of which gRPC takes the status, and what a refused
// call returns on the other side.
type Refusal struct {
	// Code of the status; never OK.
	Code codes.Code
	// Reason in UPPER_SNAKE: a constant of this package, or one of a [Control]'s. Empty when the other side could not be
	// reached or said nothing.
	Reason string
	// Message in one line.
	Message string
	// Metadata for programs.
	Metadata map[string]string
}

func refuse(code codes.Code, reason, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// Error is the message.
func (r *Refusal) Error() string { return r.Message }

// GRPCStatus is what goes over the wire.
func (r *Refusal) GRPCStatus() *status.Status {
	st := status.New(r.Code, r.Message)
	with, err := st.WithDetails(&errdetails.ErrorInfo{Reason: r.Reason, Domain: domain, Metadata: r.Metadata})
	if err != nil {
		return st
	}
	return with
}

// outcome is what a call answers to an error of its handler.
func outcome(err error) error {
	if err == nil {
		return nil
	}
	var r *Refusal
	switch {
	case errors.As(err, &r):
		return r
	case errors.Is(err, ErrClosed):
		return refuse(codes.Unavailable, Closing, "the node is stopping")
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	}
	return refuse(codes.Internal, Internal, "%s", err)
}

// ended is what a link's caller hears when it ends.
func ended(err error) error {
	var r *Refusal
	if errors.As(err, &r) || errors.Is(err, ErrClosed) {
		return outcome(err)
	}
	return status.Error(codes.Unavailable, err.Error())
}

// refusalOf turns what a call returned into a refusal. A context that ended is its error.
func refusalOf(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	var r *Refusal
	if errors.As(err, &r) {
		return r
	}
	st, ok := status.FromError(err)
	if !ok {
		return err
	}
	r = &Refusal{Code: st.Code(), Message: st.Message()}
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == domain {
			r.Reason, r.Metadata = info.GetReason(), info.GetMetadata()
		}
	}
	return r
}

// refused tells whether the other side has said no, as opposed to not having been reached.
func refused(err error) bool {
	var r *Refusal
	return errors.As(err, &r) && r.Reason != "" && r.Reason != Replaced && r.Reason != Closing
}
