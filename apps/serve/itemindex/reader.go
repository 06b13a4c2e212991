package itemindex

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app/ranking"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/lru"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	cacheBytes, headOverhead, keyOverhead = 32 << 20, 256, 48

	// A list waits this long for an index that is being built.
	buildTimeout, freshBuildTimeout = 250 * time.Millisecond, 10 * time.Second
	pollPeriod                      = 5 * time.Millisecond
	// degradedAge limits the age of a head that may lack items.
	degradedAge = 100 * time.Millisecond
	// spareItems are read from each shard beyond its share, so that a second round is rare.
	spareItems = 16
)

// Reader caches the heads of categories for a node. It is safe for concurrent use.
type Reader struct {
	heads lru.Cache[ranking.ItemQuery, *head]
}

// head is the start of a category, merged from all shards.
type head struct {
	ranking.Items
	// behind says that some shard is still building its index.
	behind bool
	// read is when the read started, and at its event time.
	read time.Time
	at   int64
}

// Call is what a [Reader] needs to know of one list.
type Call struct {
	Caller shardcall.Caller
	// Await limits the wait for a read of a shard.
	Await func(shard uint64, started time.Time, wait func(context.Context) error) error
	// At is the event time. Now says that it is from this node's clock, which may lag behind those of the leaders.
	At  int64
	Now bool
	// Lag is how far At is behind the apps' clock. The caller's clock only measures waits.
	Lag int64
	// Fresh bypasses the cache.
	Fresh bool
}

// NewReader returns a reader with an empty cache.
func NewReader() *Reader {
	return &Reader{lru.New[ranking.ItemQuery, *head](cacheBytes).ExpireIdle(spec.MaxStale)}
}

// Read implements Current of [ranking.Store].
func (r *Reader) Read(ctx context.Context, c Call, q ranking.ItemQuery) ranking.Items {
	if q.Index.Backdated != nil && c.isBackdated() {
		q.Index = q.Index.Backdated
	}
	key := ranking.ItemQuery{Index: q.Index, Category: strings.Clone(q.Category), Sample: q.Sample}
	last, timeout := r.heads.Get(key), buildTimeout
	switch {
	case c.Fresh:
		timeout = freshBuildTimeout
	case last == nil:
	case last.covers(q.Limit) && c.isRecent(last, q.Index.MaxAge):
		return last.first(q.Limit)
	case last.behind: // a long build must not delay every list
		timeout = 0
	}
	h := c.readHead(ctx, q, timeout)
	if ctx.Err() == nil {
		r.heads.Put(key, h, int64(len(key.Category)+h.size()))
	}
	return h.first(q.Limit)
}

func (h *head) covers(limit int) bool { return len(h.Keys) >= limit || !h.More }

func (h *head) first(limit int) ranking.Items {
	if len(h.Keys) <= limit {
		return h.Items
	}
	items := h.Items
	items.Keys, items.Values, items.More = h.Keys[:limit], h.Values[:limit], true
	return items
}

func (h *head) size() int {
	bytes := headOverhead
	for _, key := range h.Keys {
		bytes += keyOverhead + len(key)
	}
	return bytes
}

func (c Call) isBackdated() bool { return !c.Now && c.Lag >= liveLag }

func (c Call) isRecent(h *head, maxAge time.Duration) bool {
	if h.Degraded {
		maxAge = min(maxAge, degradedAge)
	}
	return c.Caller.Clock.Now().Sub(h.read) < maxAge && c.At-h.at < maxAge.Microseconds()
}

// readHead asks each shard for twice its share of the items, and for more if they are spread unevenly.
func (c Call) readHead(ctx context.Context, q ranking.ItemQuery, timeout time.Duration) *head {
	req := &pb.ItemsRequest{Name: q.Index.Name, Definition: q.Index.Definition, At: c.At, Category: q.Category,
		Limit: uint32(2*q.Limit/max(1, c.Caller.Table().Len()) + spareItems), Sample: q.Sample, Seed: q.Seed}
	if c.Now {
		req.At = math.MaxInt64 // each leader limits it by its own clock
	}
	clock := c.Caller.Clock
	deadline := clock.Now().Add(timeout)
	for {
		h := c.scatter(req)
		switch {
		case h.behind && clock.Now().Before(deadline) && ctx.Err() == nil:
			clock.Wait(ctx, nil, pollPeriod)
		case h.covers(q.Limit):
			return h
		default:
			req.Limit *= 2
		}
	}
}

func (c Call) scatter(req *pb.ItemsRequest) *head {
	h, table := &head{read: c.Caller.Clock.Now(), at: c.At}, c.Caller.Table()
	waits := make([]func(context.Context) (*pb.ItemsResponse, error), table.Len())
	for i := range waits {
		waits[i] = itemsMethod.Start(c.Caller, uint64(i+1), req)
	}
	var responses []*pb.ItemsResponse
	for i, wait := range waits {
		var res *pb.ItemsResponse
		shard := uint64(i + 1)
		err := c.Await(shard, h.read, func(ctx context.Context) (err error) {
			res, err = wait(ctx)
			return err
		})
		if err != nil {
			h.Degraded = true
			continue
		}
		wasSplit := res.LastHash != math.MaxUint64 && table.Of(res.LastHash+1) == shard
		h.behind = h.behind || res.Behind || wasSplit
		h.Degraded = h.Degraded || h.behind || res.Unreadable
		responses = append(responses, res)
	}
	h.Keys, h.Values, h.More = merge(responses)
	h.ByProduct = &atomic.Pointer[[]string]{}
	return h
}

// merge ends with the last item of a shard that has more, because that shard's next item may precede all the others.
func merge(responses []*pb.ItemsResponse) (keys []string, values []float64, more bool) {
	type row struct {
		key   string
		value float64
		last  bool
	}
	var rows []row
	for _, res := range responses {
		for i, key := range res.Keys {
			rows = append(rows, row{key, res.Values[i], res.More && i == len(res.Keys)-1})
		}
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Or(cmp.Compare(a.value, b.value), cmp.Compare(a.key, b.key)) })
	for _, r := range rows {
		keys = append(keys, strings.Clone(r.key)) // it would keep the whole response in memory
		values = append(values, r.value)
		if r.last {
			return keys, values, true
		}
	}
	return keys, values, false
}
