package ratings

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/retry"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// parallel is how many users are read at once.
	parallel = 8
	// What grains send each other has arrived when two looks, so far apart, show the same; but the looking ends.
	lookPause = 200 * time.Millisecond
	mostLooks = 50
)

// Foretold queries the users' recommendations, as product keys, the best first. It waits until nothing changes
// any more, for some seconds at most.
func Foretold(ctx context.Context, conn grpc.ClientConnInterface, users []uint32) (map[uint32][]string, error) {
	next, err := look(ctx, conn, users)
	for range mostLooks {
		if err != nil {
			return nil, err
		}
		if !retry.Sleep(ctx, lookPause) {
			return nil, ctx.Err()
		}
		before := next
		if next, err = look(ctx, conn, users); err == nil && maps.EqualFunc(next, before, slices.Equal) {
			return next, nil
		}
	}
	return next, err
}

// Touched returns the first of the users whose grain has records already, and how many; 0 if there is none. What is learnt
// from ratings that others sent would be judged as if it were from the split.
func Touched(ctx context.Context, conn grpc.ClientConnInterface, users []uint32) (user uint32, records uint64, err error) {
	seqs, err := readUsers(ctx, users, func(ctx context.Context, grain string) (uint64, error) {
		got, err := granaryv1.NewGrainServiceClient(conn).Get(ctx,
			&granaryv1.GetRequest{Grain: grain, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
		return got.GetSeq(), err
	})
	for _, number := range users {
		if seqs[number] > 0 {
			return number, seqs[number], nil
		}
	}
	return 0, 0, err
}

// look queries each user once.
func look(ctx context.Context, conn grpc.ClientConnInterface, users []uint32) (map[uint32][]string, error) {
	return readUsers(ctx, users, func(ctx context.Context, grain string) (products []string, _ error) {
		got, err := granaryv1.NewGrainServiceClient(conn).Query(ctx, &granaryv1.QueryRequest{
			Grain: grain, Type: "Recommend", Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF,
		})
		if err != nil {
			return nil, err
		}
		var reply userv1.Recommendations
		if err := reply.UnmarshalVT(got.GetReply().GetValue()); err != nil {
			return nil, fmt.Errorf("%s: recommendations: %w", grain, err)
		}
		for _, r := range reply.GetProducts() {
			products = append(products, r.GetProduct())
		}
		return products, nil
	})
}

// readUsers calls read for the grain of each user, in parallel.
func readUsers[T any](
	ctx context.Context, users []uint32, read func(ctx context.Context, grain string) (T, error),
) (map[uint32]T, error) {
	results := make([]T, len(users))
	group, limited := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i, number := range users {
		group.Go(func() (err error) {
			results[i], err = read(limited, UserKind+"/"+Key(number))
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	byUser := map[uint32]T{}
	for i, number := range users {
		byUser[number] = results[i]
	}
	return byUser, nil
}
