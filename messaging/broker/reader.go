package broker

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"cel.dev/cel-go/cel"
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/subscription"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	pageBytes  = 128 << 10
	maxReaders = 4096
)

// reader is what a node caches for a subscription.
type reader struct {
	config      *brokerv1.Config
	source      Source
	filter, key cel.Program // may be nil
	// turn holds a token while no pull scans. Concurrent scans would be correct, but find the same messages.
	turn chan struct{}
	// rotation spreads scans over the shards.
	rotation atomic.Uint64
	outages  outages
	// conflicts counts the messages whose ids their app has with other values.
	conflicts atomic.Uint64
}

func newReader(c *brokerv1.Config) (*reader, error) {
	filter, badFilter := compile("filter", c.Settings.Filter, cel.BoolType)
	key, badKey := compile("kind.key", c.Settings.GetKind().GetKey(), cel.StringType)
	r := &reader{
		config: c, source: NewSource(c.Settings.Stream, c.Topic), filter: filter, key: key, turn: make(chan struct{}, 1),
	}
	r.source.feedsApp = AppOf(c.Settings) != ""
	r.turn <- struct{}{}
	return r, cmp.Or(badFilter, badKey)
}

func (b *Broker) readerOf(c *brokerv1.Config) (*reader, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.readers[c.Id] == nil {
		r, err := newReader(c)
		if err != nil {
			return nil, err
		}
		r.source.decisions = newDecisionReader(b.Apps, c.Settings)
		if len(b.readers) >= maxReaders { // most belong to deleted subscriptions
			clear(b.readers)
		}
		b.readers[c.Id] = r
	}
	return b.readers[c.Id], nil
}

func (r *reader) ordered() bool { return r.config.Settings.Mode != pb.Mode_MODE_SHARED }

// keyHash returns 0 for a message without ordering. Keys that collide are ordered together.
func (r *reader) keyHash(m *pb.Message) uint32 {
	if m.Key == "" || !r.ordered() {
		return 0
	}
	hash := published.KeyHash(m.Key)
	if m.Grain != "" {
		hash += 31 * xxhash.Sum64String(m.Grain)
	}
	return max(1, uint32(hash>>32))
}

// walk reads part of a shard's journal.
type walk struct {
	source Source
	shard  uint64
	// at is the start, and afterwards the point reached.
	at *brokerv1.Point
	// upto is the last entry, which must be committed.
	upto uint64
	// notBefore lets the archive skip older history.
	notBefore int64
	// budget is reduced by the bytes read. The walk ends when none is left.
	budget *int
	// selects chooses the records to decode.
	selects func(index uint64, r *entry.Record) bool
	// visit receives a record with messages and a point that it may change. It returns whether to continue.
	visit func(*brokerv1.Point, *record) bool
	// skips, if set, is called before the walk passes over history that is gone.
	skips func(ctx context.Context, shard, through uint64) error
}

// walk passes over history that has expired.
func (b *Broker) walk(ctx context.Context, w *walk) error {
	ctx = routing.WithFilter(ctx, w.source.filter(w.notBefore))
	for w.at.Index < w.upto && *w.budget > 0 {
		p, err := b.page(ctx, w.shard, w.at, w.upto)
		if err == nil && p.expired && w.skips != nil {
			err = w.skips(ctx, w.shard, p.end.Index)
		}
		if err != nil {
			return err
		}
		for _, e := range p.entries {
			*w.budget -= e.Size()
			if more, err := w.readEntry(ctx, e); err != nil || !more {
				return err
			}
		}
		w.at = p.end
	}
	return nil
}

// page is a run of entries. Its end is after any expired history that follows them.
type page struct {
	entries []*entry.Reader
	end     *brokerv1.Point
	expired bool
}

func (b *Broker) page(ctx context.Context, shard uint64, at *brokerv1.Point, upto uint64) (page, error) {
	if ctx.Err() != nil {
		return page{}, answer.Routing(context.Cause(ctx))
	}
	after := routing.Place{Lineage: shard, Index: at.Index, Data: at.Data}
	entries, end, err := b.router.ReadJournal(ctx, shard, after, upto, pageBytes)
	gap, expired := errors.AsType[*routing.ExpiredError](err)
	if expired {
		end = routing.Place{Index: gap.Through, Data: routing.AnyData}
	} else if err != nil {
		return page{}, unreadable(err)
	}
	return page{entries, &brokerv1.Point{Index: end.Index, Data: end.Data}, expired}, nil
}

func unreadable(err error) error {
	if errors.Is(err, routing.ErrArchiveUnavailable) {
		return answer.Outcome(actors.ArchiveUnavailable, err.Error())
	}
	if damaged, ok := errors.AsType[*routing.EntryError](err); ok {
		return subscription.Damaged(damaged)
	}
	return answer.Routing(err)
}

func (w *walk) readEntry(ctx context.Context, e *entry.Reader) (more bool, _ error) {
	h := &e.Header
	damaged := func(err error) error {
		return subscription.Damaged(&routing.EntryError{Shard: w.shard, Index: h.Index, Err: err})
	}
	if h.Index == w.at.Index+1 {
		if err := e.Skip(int(w.at.Ordinal)); err != nil {
			return false, damaged(err)
		}
	}
	var r entry.Record
	for {
		if ok, err := e.Next(&r); err != nil {
			return false, damaged(err)
		} else if !ok {
			return true, nil
		}
		if !w.selects(h.Index, &r) {
			continue
		}
		decoded, err := w.source.decode(h.Lineage, h.Index, &r)
		if err != nil {
			return false, damaged(err)
		}
		if decoded != nil && w.source.decisions != nil {
			if err := w.source.decisions.complete(ctx, &r, decoded); err != nil {
				return false, err
			}
		}
		if decoded == nil || w.visit(&brokerv1.Point{Index: h.Index - 1, Data: h.Previous, Ordinal: r.Ordinal}, decoded) {
			continue
		}
		if w.at = (&brokerv1.Point{Index: h.Index, Data: h.Index}); int(r.Ordinal)+1 < e.Count {
			w.at = &brokerv1.Point{Index: h.Index - 1, Data: h.Previous, Ordinal: r.Ordinal + 1}
		}
		return false, nil
	}
}

// owned selects the records that a shard's cursor covers.
func (s *snapshot) owned(shard uint64) func(uint64, *entry.Record) bool {
	return func(_ uint64, r *entry.Record) bool { return r.Time >= s.NotBefore && owns(s.table, shard, r) }
}

// owns assigns each record to one shard. After a split, both halves have the earlier records.
func owns(table routing.Table, shard uint64, r *entry.Record) bool {
	return !table.Divided() || table.ShardOf(r.Tenant, r.Kind, r.Key) == shard
}
