package client

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxRetractIDs is the limit of one request.
const maxRetractIDs = 1000

// Retract takes any number of an app's stored events out of all features and training, for good. An id that no event
// has is listed in Unknown, and is not an error. After an error, some events may be retracted; repeat the call.
func Retract(ctx context.Context, conn grpc.ClientConnInterface, app, event string, ids ...string,
) (*appv1.RetractEventsResponse, error) {
	return RetractOwned(ctx, conn, app, event, "", ids...)
}

// RetractOwned is [Retract] for the events of one owner, given as ENTITY/KEY. An id that several owners have needs it.
func RetractOwned(ctx context.Context, conn grpc.ClientConnInterface, app, event, owner string, ids ...string,
) (*appv1.RetractEventsResponse, error) {
	return RetractWith(ctx, conn, &appv1.RetractEventsRequest{App: app, Event: event, Ids: ids, Owner: owner})
}

// RetractWith is [Retract] with all options, such as ActorsCorrected for the events that actors have had.
func RetractWith(ctx context.Context, conn grpc.ClientConnInterface, r *appv1.RetractEventsRequest,
) (*appv1.RetractEventsResponse, error) {
	all := &appv1.RetractEventsResponse{}
	for chunk := range slices.Chunk(r.Ids, maxRetractIDs) {
		req := &appv1.RetractEventsRequest{App: r.App, Event: r.Event, Ids: chunk, Owner: r.Owner,
			ActorsCorrected: r.ActorsCorrected}
		res, err := appv1.NewRetractionServiceClient(conn).RetractEvents(ctx, req)
		if err != nil {
			return nil, err
		}
		all.Retracted = append(all.Retracted, res.Retracted...)
		all.AlreadyRetracted = append(all.AlreadyRetracted, res.AlreadyRetracted...)
		all.Unknown = append(all.Unknown, res.Unknown...)
		all.Events += res.Events
		all.IncompleteKeys += res.IncompleteKeys
		all.Actors = slices.Compact(slices.Sorted(slices.Values(append(all.Actors, res.Actors...))))
		all.MoreActors = all.MoreActors || res.MoreActors
	}
	return all, nil
}
