package messaging

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// authorizeConsumer refuses a caller that is not among the allowed consumers of a subscription, if it names any.
func (s *Service) authorizeConsumer(ctx context.Context, sub *pb.Subscription) error {
	if len(sub.AllowedConsumers) == 0 || s.Guard.IsAdmin(ctx) {
		return nil
	}
	c := api.CallerOf(ctx)
	if slices.Contains(sub.AllowedConsumers, c.Principal.String()) {
		return nil
	}
	stream := sub.Stream
	if targetOf(stream).Prefix != "" {
		stream += "/" // a live feed without it would also match the apps with longer names
	}
	return s.Guard.Deny(c, &answer.Refusal{Code: codes.PermissionDenied, Reason: answer.PermissionDenied,
		Message: fmt.Sprintf("%s is not an allowed consumer of subscription %q; read without taking its messages with "+
			"granary tail or a subscription of your own, or have an admin add %[1]s with granary subscription restrict",
			c.Principal, sub.Name),
		Metadata: []string{"readable_stream", stream}})
}

// creator returns the principal of a caller that creates a subscription, or "" if it has no credential.
func (s *Service) creator(ctx context.Context) string {
	if s.Guard == nil || api.CallerOf(ctx).Principal == auth.Anonymous {
		return ""
	}
	return api.CallerOf(ctx).Principal.String()
}

// checkEnforceable refuses a restriction that would have no effect, because callers are not identified.
func (s *Service) checkEnforceable(allowed []string) error {
	if len(allowed) == 0 || s.Guard != nil {
		return nil
	}
	return answer.InvalidCode(codes.FailedPrecondition, answer.AuthDisabled, "allowed_consumers",
		"a node without TLS does not identify its callers; start the nodes with --certs-dir")
}

// restrictSubscription is SubscriptionService.RestrictSubscription.
func (s *Service) restrictSubscription(
	b *broker.Broker, ctx context.Context, req *pb.RestrictSubscriptionRequest, //nolint:revive // a brokerMethod
) (*pb.RestrictSubscriptionResponse, error) {
	err := s.checkEnforceable(req.AllowedConsumers)
	if err != nil {
		return nil, err
	}
	return b.RestrictSubscription(ctx, req)
}
