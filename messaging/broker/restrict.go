package broker

import (
	"context"
	"regexp"
	"slices"

	"github.com/granary-dev/granary/cluster/routing/answer"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const maxAllowedConsumers = 32

var validPrincipal = regexp.MustCompile(`^(key|cert|oidc):\PC{1,256}$`)

// RestrictSubscription implements SubscriptionService.RestrictSubscription.
func (b *Broker) RestrictSubscription(
	ctx context.Context, req *pb.RestrictSubscriptionRequest,
) (*pb.RestrictSubscriptionResponse, error) {
	settings, err := b.Settings(ctx, req.Subscription)
	if err != nil {
		return nil, err
	}
	settings.AllowedConsumers = sortedSet(req.AllowedConsumers)
	event := &brokerv1.Restrict{AllowedConsumers: settings.AllowedConsumers}
	err = b.update(ctx, req.Subscription, event, b.checkAllowedConsumers(settings))
	return &pb.RestrictSubscriptionResponse{}, err
}

// sortedSet makes settings equal whatever the order of their consumers.
func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func (b *Broker) checkAllowedConsumers(s *pb.Subscription) error {
	const invalid, field = answer.InvalidSubscription, "allowed_consumers"
	switch {
	case len(s.AllowedConsumers) == 0:
		return nil
	case s.Push != nil:
		return answer.Invalid(invalid, field, "does not apply, because the cluster delivers this subscription's messages")
	case len(s.AllowedConsumers) > maxAllowedConsumers:
		return answer.Invalid(invalid, field, "must have at most %d principals", maxAllowedConsumers)
	}
	for _, principal := range s.AllowedConsumers {
		if !validPrincipal.MatchString(principal) {
			return answer.Invalid(invalid, field, "%q must be key:NAME, cert:CN or oidc:SUBJECT, as in granary auth whoami",
				answer.Text(principal, 64))
		}
	}
	return nil
}
