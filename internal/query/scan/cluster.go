package scan

import (
	"cmp"
	"context"
	"iter"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/pace"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/persistence"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// parallelism is how many shards one scan reads at once. Each holds one page.
	parallelism = 16
	pageStates  = 2048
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
	// ExpiredBefore is [broker.Broker.ExpiredBefore]. It may be nil.
	ExpiredBefore func(context.Context, broker.Source) int64
}

type batch struct {
	rows []Row
	err  error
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
			c.scanShards(ctx, &r, yield)
		case r.Source == Events:
			c.scanHistory(ctx, &r, yield)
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

// shardCursors returns a cursor at the start of each shard.
func (c *Cluster) shardCursors() (cursors []*scanv1.Cursor) {
	table := c.Router.Table()
	for shard := range uint64(table.Len()) {
		first, last := table.Range(shard + 1)
		cursors = append(cursors, &scanv1.Cursor{FirstHash: first, LastHash: last})
	}
	return cursors
}

func (c *Cluster) scanShards(ctx context.Context, r *Request, yield func([]Row, error) bool) {
	var workers sync.WaitGroup
	batches, slots := make(chan batch), make(chan struct{}, parallelism)
	working, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for range batches { // waits for the workers
		}
	}()
	var start func(*scanv1.Cursor)
	start = func(cursor *scanv1.Cursor) {
		workers.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			c.scanRange(working, r, cursor, func(rows []Row, err error) bool {
				batches <- batch{rows, err}
				return true
			}, start)
		})
	}
	for _, cursor := range c.shardCursors() {
		start(cursor)
	}
	go func() {
		workers.Wait()
		close(batches)
	}()
	for b := range batches {
		if !yield(b.rows, b.err) || b.err != nil {
			return
		}
	}
}

// scanRange reads a range of hashes. If a split has given its upper part to another shard, it passes that to fork.
func (c *Cluster) scanRange(
	ctx context.Context, r *Request, cursor *scanv1.Cursor, yield func([]Row, error) bool, fork func(*scanv1.Cursor),
) {
	request := r.toProto()
	for request.Cursor, request.Limit = cursor, pageStates; ; {
		var rows []Row
		page, err := c.page(ctx, request)
		if err == nil {
			rows, err = decodeRows(page.Rows)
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

// scanHistory reads one grain's events by their back pointers.
func (c *Cluster) scanHistory(ctx context.Context, r *Request, yield func([]Row, error) bool) {
	hash := persistence.GrainHash("", r.Name, r.Keys.From)
	kind, ok := c.Catalog.Kind(r.Name)
	if !ok {
		yield(nil, answer.Invalid(answer.UnknownKind, "kind", "unknown kind %q", answer.Text(r.Name, 64)))
		return
	}
	for from := uint64(0); ; {
		var read *actors.Read
		err := c.Read(ctx, hash, func() *actors.Read {
			read = &actors.Read{History: &actors.History{Kind: kind, Key: r.Keys.From, From: from, Limit: 1000}}
			return read
		})
		if read == nil || err != nil && (answer.Of(err).Reason != answer.HistoryExpired || read.Oldest <= from) {
			yield(nil, err)
			return
		}
		h := read.History
		if err != nil { // history continues after missing records
			from, h = read.Oldest, &actors.History{More: true}
		}
		if len(h.Records) == 0 || from == 0 && h.Records[0].Seq > 1 {
			err = c.CheckGaps(ctx, *r, hash)
		}
		var rows []Row
		for i := 0; err == nil && i < len(h.Records); i++ {
			record := &h.Records[i]
			rows, err = Extract(r, h.Lineage, record.Index, &record.Record, rows)
			from = record.Seq + 1
		}
		if !yield(rows, err) || err != nil || !h.More {
			return
		}
	}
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
