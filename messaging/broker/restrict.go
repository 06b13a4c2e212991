package broker

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/lazyregexp"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const maxAllowedConsumers = 32

var validPrincipal = lazyregexp.MustCompile(`^(key|cert|oidc):\PC{1,256}$`)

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

// withCreator returns the settings of a new subscription, whose allowed consumers include its creator.
func withCreator(requested *pb.Subscription, creator string) *pb.Subscription {
	if creator == "" || requested.Push != nil {
		return requested
	}
	s := proto.CloneOf(requested)
	s.AllowedConsumers = sortedSet(append(s.AllowedConsumers, creator))
	return s
}

// checkRepeats accepts a request that may have created the stored subscription, whichever principal sent it then. It
// also accepts one that names no consumers from a caller that is allowed. It returns taken if other settings differ.
func checkRepeats(requested, stored *pb.Subscription, caller string, taken error) error {
	named, allowed := requested.AllowedConsumers, stored.AllowedConsumers
	same := proto.CloneOf(requested)
	same.AllowedConsumers = allowed
	hasNamed := len(sortedSet(slices.Concat(named, allowed))) == len(allowed)
	switch {
	case !proto.Equal(same, stored):
		return taken
	case hasNamed && len(allowed) <= len(named)+1, len(named) == 0 && slices.Contains(allowed, caller):
		return nil
	}
	return errorOf(&brokerv1.Result{Reason: queue.NameTaken, Message: fmt.Sprintf(
		"subscription %q already exists with other allowed consumers; change them with granary subscription restrict",
		stored.Name)})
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
