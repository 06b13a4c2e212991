package reviews

import (
	"cmp"
	"context"
	"fmt"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/history/expiry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/persistence/retention"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// DeleteAccount deletes an account with its cases. They go first, so that a deletion that fails can be repeated.
func (s Service) DeleteAccount(ctx context.Context, key string) (*v1.DeleteGrainResponse, error) {
	c, grain := s.Apps.Grains, grains.Ref{Kind: Accounts, Key: key}
	if _, err := c.Kind(review.KindName); err != nil {
		return c.DeleteGrain(ctx, grain)
	}
	// The cases have to be searched for if the account is suspended, or if an earlier attempt has deleted it.
	state, seq := &accountv1.Account{}, uint64(0)
	get, err := c.StartGet(ctx, grain.String())()
	if err == nil {
		seq, err = get.Seq, state.UnmarshalVT(get.State)
	} else if answer.Of(err).RetryAfter > 0 {
		return nil, err
	}
	if known := state.Ledger.GetReviewKeys(); err != nil || seq == 0 || len(known) == review.PerAccount {
		err = s.removeAllOf(ctx, grain)
	} else {
		err = s.remove(ctx, grain, known)
	}
	if err != nil {
		return nil, err
	}
	res, err := c.DeleteGrain(ctx, grain)
	if err == nil && res.Records != seq { // a turn in between may have opened a case
		err = s.removeAllOf(ctx, grain)
	}
	return res, err
}

// awaitOpened returns once the cases that an account has opened exist.
func (s Service) awaitOpened(ctx context.Context, account grains.Ref) error {
	err := s.Barrier.AwaitShards(ctx, s.Apps.Grains.Table().Shard("", account.Kind, account.Key))
	if err != nil && answer.Of(err).RetryAfter > 0 {
		return answer.Outcome(actors.Unavailable, "the account's cases in the review queue are not deleted yet, because a "+
			"shard is unavailable; check granary status and repeat the deletion")
	}
	return err
}

func (s Service) removeAllOf(ctx context.Context, account grains.Ref) error {
	err := s.awaitOpened(ctx, account)
	filter := &reviewv1.ListCasesRequest{Entity: Accounts, Key: account.Key}
	for after, more := "", true; more && err == nil; more = after != "" {
		var cases []*reviewv1.Case
		cases, after, err = s.List(ctx, []string{Accounts}, filter, after, registry.MaxEvents)
		keys := make([]string, len(cases))
		for i, c := range cases {
			keys[i] = c.Name
		}
		err = cmp.Or(err, s.remove(ctx, account, keys))
	}
	return err
}

func (s Service) remove(ctx context.Context, account grains.Ref, keys []string) error {
	if len(keys) == 0 {
		return nil
	} else if err := s.awaitOpened(ctx, account); err != nil {
		return err
	}
	to := make([]string, len(keys))
	for i, key := range keys {
		to[i] = review.Grain(key)
	}
	return s.commit(ctx, &pb.RemoveReview{}, 0, to...)
}

// Expire applies the idle time to live of accounts and of the cases of apps to a shard's part of the queue, because
// those deletions run no handler. now is the retention time.
func (s Service) Expire(ctx context.Context, shard uint64, policies retention.Policies, now int64) error {
	c := s.Apps.Grains
	if _, err := c.Kind(review.KindName); err != nil {
		return nil
	}
	for _, p := range policies {
		if p.IdleTtl == nil || p.Kind != Accounts && p.Kind != app.CaseKind {
			continue
		}
		err := expiry.EachOwner(ctx, c.Caller, shard, review.KindName, func(owner, _ string) (err error) {
			if (owner == review.Accounts) == (p.Kind == Accounts) {
				_, err = expiry.DeleteIdleUnder(ctx, c.Caller, shard, review.KindName, owner+"/", p.IdleTtl.AsDuration(), now)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot expire the review queue: %w", err)
		}
	}
	return nil
}
