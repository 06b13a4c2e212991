package client

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"sync/atomic"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// tlsError finds the cause of a rejected handshake, which gRPC reports only as text.
var tlsError = regexp.MustCompile(`(handshake failed|remote error): tls: (.*?)"?$`)

// handshakeCheck turns TLS misconfiguration, which gRPC reports as UNAVAILABLE, into an error that is not retried.
type handshakeCheck struct{ connected atomic.Bool }

func (h *handshakeCheck) unary(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	if !h.connected.Load() {
		// A health check has no retry policy, which would hide the failure for seconds.
		err := invoke(ctx, healthpb.Health_Check_FullMethodName, &healthpb.HealthCheckRequest{},
			&healthpb.HealthCheckResponse{}, conn)
		if rejected := h.observe(err); rejected != nil {
			return rejected
		}
	}
	err := invoke(ctx, method, req, reply, conn, options...)
	return cmp.Or(h.observe(err), err)
}

func (h *handshakeCheck) stream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	return stream, cmp.Or(h.observe(err), err)
}

// observe returns an error if err is a rejected handshake and no call has succeeded yet.
func (h *handshakeCheck) observe(err error) error {
	if h.connected.Load() {
		return nil
	}
	if err == nil {
		h.connected.Store(true)
	}
	st := status.Convert(err)
	match := tlsError.FindStringSubmatch(st.Message())
	if st.Code() != codes.Unavailable || match == nil {
		return nil
	}
	cause := match[2]
	switch {
	case match[1] == "remote error":
		cause = "the node rejected this client: " + cause
	case strings.Contains(cause, "does not look like a TLS handshake"):
		cause = "the node does not use TLS"
	}
	st, _ = status.New(codes.Unauthenticated, "TLS handshake failed: "+cause).
		WithDetails(&errdetails.ErrorInfo{Reason: "TLS_HANDSHAKE_FAILED"}) // fails only for the code OK
	return st.Err()
}
