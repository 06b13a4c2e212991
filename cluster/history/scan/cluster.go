package scan

import (
	"cmp"
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	pageStates = 2048
	// clockSkew is how far ahead of this node a shard's journal time may be.
	clockSkew = time.Second
	// defaultRetry outlasts an election.
	defaultRetry = 10 * time.Second
)

// Cluster is the [Scanner] of a node.
type Cluster struct {
	Catalog *grains.Catalog
	Router  routing.Router
	Now     func() time.Time
	// RetryFor is how long a shard may be unavailable before a scan fails. The default is 10 s.
	RetryFor time.Duration
	// ExpiredBefore returns the journal time before which messages have expired, or 0. It may be nil.
	ExpiredBefore func(context.Context, published.Selector) int64
}

// Scan implements [Scanner].
func (c *Cluster) Scan(ctx context.Context, r Request) iter.Seq2[[]Row, error] {
	return func(yield func([]Row, error) bool) {
		if r.Source == Messages && c.ExpiredBefore != nil {
			r.Time.From = max(r.Time.From, c.ExpiredBefore(ctx, r.messageSource()))
		}
		switch err := c.checkAt(r.At); {
		case err != nil:
			yield(nil, err)
		case r.Keys.To != "" && r.Keys.From >= r.Keys.To:
		case r.Source == Messages || !r.Keys.single():
			readShards(ctx, c, &r, c.scanRange, yield)
		case r.Source == Events:
			c.scanGrain(ctx, &r, yield)
		default:
			hash := persistence.GrainHash("", r.Name, r.Keys.From)
			c.scanRange(ctx, &r, &scanv1.Cursor{FirstHash: hash, LastHash: hash}, yield, nil)
		}
	}
}

func (c *Cluster) checkAt(at int64) error {
	if at > c.Now().Add(clockSkew).UnixMicro() {
		return answer.Invalid(answer.InvalidTime, "at", "must not be in the future")
	}
	return nil
}

// scanRange is a [rangeReader].
func (c *Cluster) scanRange(
	ctx context.Context, r *Request, cursor *scanv1.Cursor, yield func([]Row, error) bool, fork func(*scanv1.Cursor),
) {
	request := r.toProto()
	for request.Cursor, request.Limit = cursor, pageStates; ; {
		var rows []Row
		request.Grouping = r.Grouping.wanted()
		page, err := c.page(ctx, request)
		if err == nil {
			rows, err = decodePage(request, page)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		if other := rest(request.Cursor, page.Next); other != nil {
			fork(other)
		}
		if request.Cursor = page.Next; !yield(rows, nil) || page.Done {
			return
		}
	}
}

// rest returns the upper part of a requested range if the shard has only the lower one, and otherwise nil.
func rest(requested, next *scanv1.Cursor) *scanv1.Cursor {
	if next.LastHash >= requested.LastHash {
		return nil
	}
	upper := proto.CloneOf(requested)
	upper.FirstHash = next.LastHash + 1
	return upper
}

func (c *Cluster) page(ctx context.Context, request *scanv1.PageRequest) (page *scanv1.Page, err error) {
	request.Unpaced = pace.Overdue(ctx)
	err = c.Retry(ctx, request.Cursor.FirstHash, func(shards shardcall.Caller, shard uint64) (err error) {
		if page, err = pageMethod.OnShard(ctx, shards, shard, request); err == nil {
			page.Next = cmp.Or(page.Next, &scanv1.Cursor{})
		} else if request.At != 0 && answer.Of(err).Reason != answer.ShardOverloaded {
			// Past states may have taken too long. A shard with a full queue has not tried.
			request.Limit = max(1, request.Limit/8)
		}
		return err
	})
	return page, err
}

// Read runs a read on the shard that has a hash. next makes each attempt.
func (c *Cluster) Read(ctx context.Context, hash uint64, next func() *actors.Read) error {
	return c.Retry(ctx, hash, func(shards shardcall.Caller, shard uint64) error {
		return shards.Fetch(ctx, shard, next())
	})
}

// Retry calls attempt with the shard that has a hash, until it succeeds or the shard stays unavailable.
func (c *Cluster) Retry(ctx context.Context, hash uint64, attempt func(shardcall.Caller, uint64) error) error {
	shards := shardcall.Caller{Router: c.Router}
	return shards.Retry(ctx, hash, cmp.Or(c.RetryFor, defaultRetry), func(shard uint64) error {
		return attempt(shards, shard)
	})
}
