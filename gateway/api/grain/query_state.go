package grain

import (
	"bytes"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/sharedstate"
	"github.com/granary-dev/granary/internal/lru"
)

// Bounds of the state cache, in bytes.
const (
	stateCacheBytes = 64 << 20
	// maxCachedState, encoded, keeps one state from displacing all others.
	maxCachedState = 1 << 20
	// cachedStateOverhead is what an entry takes besides its key and state.
	cachedStateOverhead = 384
)

// stateCache holds the committed states that queries have read. An entry is used only after the shard's leader has
// answered a read with the entry's revision, so the cache needs no invalidation and weakens no guarantee.
type stateCache = lru.Cache[stateKey, *cachedState]

func newStateCache() stateCache {
	return lru.New[stateKey, *cachedState](stateCacheBytes).ExpireIdle(sharedstate.CacheIdle)
}

type stateKey struct {
	grain grains.Ref
	// shared entries serve read-only queries. Other queries decode their own copies.
	shared bool
}

// cachedState is immutable.
type cachedState struct {
	key      string
	revision actors.Revision
	data     []byte
	decoded  proto.Message // if shared
}

// stateRead is a query's read of one grain.
type stateRead struct {
	actors.Get
	read    actors.Read
	pending shardcall.Pending
	shared  bool
	cache   stateCache // nil for a past state
	cached  *cachedState
}

// start sends the read to its shard.
func (r *stateRead) start(s *Queries, stale bool) {
	if r.AtSeq == 0 && r.AtTime == 0 {
		r.cache = s.states
		r.cached = r.cache.Get(r.cacheKey())
	}
	if r.cached != nil {
		r.Key, r.Known = r.cached.key, &r.cached.revision
	} else {
		r.Key = strings.Clone(r.Key) // the cache and the shard keep it, and it may be part of another grain's state
	}
	r.read = actors.Read{Stale: stale, Get: &r.Get}
	r.pending = s.Shards.Start(s.Shards.Table().Shard("", r.Kind.Name, r.Key), &r.read)
}

func (r *stateRead) cacheKey() stateKey {
	return stateKey{grains.Ref{Kind: r.Kind.Name, Key: r.Key}, r.shared}
}

// state returns the state and its encoded size, once the read has succeeded.
func (r *stateRead) state() (_ proto.Message, size int, err error) {
	data := r.State
	switch {
	case r.Unchanged():
		data = r.cached.data
	case r.cache != nil && r.Seq != 0 && len(data) <= maxCachedState:
		err = r.remember()
	case r.cached != nil: // deleted, or too large by now
		r.cache.Delete(r.cacheKey())
		r.cached = nil
	}
	switch {
	case err != nil:
		return nil, 0, err
	case r.shared && r.cached != nil:
		return r.cached.decoded, len(data), nil
	}
	state, err := r.Kind.DecodeState(data)
	return state, len(data), err
}

// remember caches the state that the leader returned.
func (r *stateRead) remember() (err error) {
	c := &cachedState{key: r.Key, revision: r.Revision(), data: bytes.Clone(r.State)}
	var decodedSize int64
	if r.shared {
		if c.decoded, decodedSize, err = sharedstate.Decode(r.Kind, c.data); err != nil {
			return err
		}
	}
	r.cached = c
	r.cache.Put(r.cacheKey(), c, int64(cachedStateOverhead+len(c.key)+cap(c.data))+decodedSize)
	return nil
}
