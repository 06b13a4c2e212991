package replay

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/rpcretry"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// statesPerCall keeps a call short even if every state must be read from the archive.
const statesPerCall = 128

// Cluster reads through any node of a running cluster.
type Cluster struct {
	Conn grpc.ClientConnInterface
	// Timeout limits a call, and RetryFor how long a shard may be unavailable.
	Timeout, RetryFor time.Duration
}

func call[Req, Res any](ctx context.Context, c Cluster,
	method func(v1.ReplayServiceClient, context.Context, *Req, ...grpc.CallOption) (*Res, error), req *Req,
) (res *Res, err error) {
	err = rpcretry.Call(ctx, c.RetryFor, func() error {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		res, err = method(v1.NewReplayServiceClient(c.Conn), ctx, req)
		return err
	})
	return res, err
}

// Ranges implements [Source].
func (c Cluster) Ranges(ctx context.Context, kind string, within Hashes) (ranges []Range, _ error) {
	res, err := call(ctx, c, v1.ReplayServiceClient.ListRanges, &v1.ListRangesRequest{Kind: kind})
	for _, r := range res.GetRanges() {
		if hashes, ok := within.clip(Hashes{r.GetFirstHash(), r.GetLastHash()}); ok {
			ranges = append(ranges, Range{Shard: r.GetShard(), Hashes: hashes, End: r.GetLastIndex()})
		}
	}
	return ranges, err
}

// Read implements [Source]. It fetches the next page while fn works.
func (c Cluster) Read(ctx context.Context, kind string, r Range, fn func(*entry.Reader) error) (Coverage, error) {
	var coverage Coverage
	pages := make(chan *v1.ReadRecordsResponse)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(pages)
		return c.fetch(ctx, kind, r, pages)
	})
	g.Go(func() error {
		var reader entry.Reader
		for page := range pages {
			coverage.Expired = coverage.Expired || page.GetExpired()
			for _, data := range page.GetEntries() {
				if err := reader.Reset(data); err != nil {
					return err
				}
				if err := fn(&reader); err != nil {
					return err
				}
			}
		}
		return nil
	})
	err := g.Wait()
	return coverage, err
}

func (c Cluster) fetch(ctx context.Context, kind string, r Range, pages chan<- *v1.ReadRecordsResponse) error {
	req := &v1.ReadRecordsRequest{Kind: kind,
		Range: &v1.JournalRange{Shard: r.Shard, FirstHash: r.First, LastHash: r.Last, LastIndex: r.End}}
	for req.AfterIndex < r.End {
		page, err := call(ctx, c, v1.ReplayServiceClient.ReadRecords, req)
		if err != nil {
			return err
		}
		req.AfterIndex, req.AfterDataIndex = page.GetIndex(), page.GetDataIndex()
		select {
		case pages <- page:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (c Cluster) states(ctx context.Context, kind string, all []*grain, fn func(*grain, []byte)) error {
	for len(all) > 0 {
		req := &v1.ReadStatesRequest{Kind: kind}
		for _, g := range all[:min(len(all), statesPerCall)] {
			req.Grains = append(req.Grains, &v1.GrainState{Key: g.key, Seq: g.seq, TimeMicros: g.time})
		}
		res, err := call(ctx, c, v1.ReplayServiceClient.ReadStates, req)
		if err != nil {
			return err
		}
		if n := len(res.GetGrains()); n == 0 || n > len(req.Grains) {
			return errors.New("the node did not return the requested states")
		}
		for i, s := range res.GetGrains() {
			if s.State != nil {
				fn(all[i], s.State)
			}
		}
		all = all[len(res.GetGrains()):]
	}
	return nil
}
