package erase

import (
	"context"
	"strings"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The field names of purgeRequest and purgeResponse are part of the peer protocol.
type purgeRequest struct {
	App, Kind, After string
	// Through spares the grains with a record after this index, which may belong to a new app of the same name.
	Through uint64
}

type purgeResponse struct {
	Found bool
	Next  string
	// Gave is the newest shard that was split off this one.
	Gave uint64
}

var purgeMethod = shardcall.NewWrite("granary.entity.v1/Purge", shardcall.JSON,
	func(w actors.Writer, q *purgeRequest) (_ *purgeResponse, err error) {
		res, prefix := &purgeResponse{Gave: w.Ancestry().Gave}, q.App
		if app.HoldsUserData(q.Kind) || q.Kind == app.CaseKind { // saves listing those of apps with longer names
			prefix += "/"
		}
		res.Next, err = w.DeleteIf(q.Kind, prefix, q.After, func(key string, last uint64) bool {
			owner, _, _ := strings.Cut(key, "/")
			res.Found = res.Found || owner == q.App
			return owner == q.App && last <= q.Through
		})
		return res, err
	})

// Purge deletes the grains of an app that is being deleted, and then frees its name. It works from what is stored, so
// it may be repeated, also concurrently.
func (s *Service) Purge(ctx context.Context, name string) error {
	a, err := s.Apps.Read(ctx, name)
	if err != nil || !a.State.Deleting {
		return err
	}
	if wait := time.UnixMicro(a.State.Changed).Add(app.Fence).Sub(s.Apps.Now()); wait > 0 {
		s.Grains.Clock.Wait(ctx, nil, min(wait, app.Fence))
		pace.Resume(ctx)
	}
	// A send on its way would create its target again. None is left once a round after a barrier finds no grain.
	for found, revision := true, a.State.Revision; found; {
		if found, err = s.purgeRound(ctx, name); err == nil {
			a, err = s.Apps.Read(ctx, name)
		}
		if err != nil || a.State.Revision != revision {
			return err
		}
	}
	return s.Grains.Ask(ctx, app.RegistryGrain(name), &pb.Removed{Revision: a.State.Revision}, nil)
}

func (s *Service) purgeRound(ctx context.Context, name string) (found bool, _ error) {
	shards := s.Grains.AllShards()
	if err := s.Barrier.AwaitShards(ctx, shards...); err != nil {
		return false, err
	}
	for _, shard := range shards {
		res, err := s.purgeShard(ctx, name, shard)
		if err != nil {
			return false, err
		} else if res.Gave > uint64(len(shards)) {
			return false, answer.Outcome(actors.Moved, "a shard was split during the deletion")
		}
		found = found || res.Found
	}
	return found, nil
}

// purgeShard deletes a shard's grains of a deleted app. It does nothing if the app exists or never did.
func (s *Service) purgeShard(ctx context.Context, name string, shard uint64) (all purgeResponse, _ error) {
	// The index is read before the app, so the records up to it precede any new app, however long this call is delayed.
	sent, err := s.Barrier.Sent(ctx, shard)
	if err != nil {
		return all, err
	}
	a, err := s.Apps.Read(ctx, name)
	if err != nil || a.App != nil || a.State.Deletions == 0 {
		return all, err
	}
	for _, kind := range kinds.Owned() {
		if kind == app.ModelKind && !a.State.Deleting { // a new app stores its models first
			continue
		}
		q := &purgeRequest{App: name, Kind: kind, Through: sent.Applied}
		for more := true; more; more = q.After != "" {
			res, err := purgeMethod.OnShard(ctx, s.Grains.Caller, shard, q)
			if err != nil {
				return all, err
			}
			all.Found, all.Gave, q.After = all.Found || res.Found, res.Gave, res.Next
			pace.Yield(ctx)
		}
	}
	return all, nil
}
