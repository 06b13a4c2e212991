package grain

import (
	"bytes"
	"reflect"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/lru"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
)

// Bounds of the state cache, in bytes.
const (
	stateCacheBytes = 64 << 20
	// maxCachedState, encoded, keeps one state from displacing all others.
	maxCachedState = 1 << 20
	// cachedStateOverhead is what an entry takes besides its key and state.
	cachedStateOverhead = 384
)

// stateCacheIdle is how long an unused entry stays, at least. It keeps deleted grains from lingering in memory.
const stateCacheIdle = 5 * time.Minute

// stateCache holds the committed states that queries have read. An entry is used only after the shard's leader has
// answered a read with the entry's revision, so the cache needs no invalidation and weakens no guarantee.
type stateCache = lru.Cache[stateKey, *cachedState]

func newStateCache() *stateCache {
	return lru.New[stateKey, *cachedState](stateCacheBytes).ExpireIdle(stateCacheIdle)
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
	cache   *stateCache // nil for a past state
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
	size := cachedStateOverhead + len(c.key) + cap(c.data)
	if r.shared {
		if c.decoded, err = decodeShared(r.Kind, c.data); err != nil {
			return err
		}
		size += len(c.data) + referencedBytes(reflect.ValueOf(c.decoded))
	}
	r.cached = c
	r.cache.Put(r.cacheKey(), c, int64(size))
	return nil
}

// decodeShared decodes a state that its shard has validated. Its strings may point into data, which saves most of the
// cost. Bytes must not: an append to them would overwrite the fields that follow.
func decodeShared(kind *grains.Definition, data []byte) (proto.Message, error) {
	state := kind.NewState()
	fast, ok := state.(interface{ UnmarshalVTUnsafe([]byte) error })
	if ok && !hasBytes(state.ProtoReflect().Descriptor(), map[protoreflect.FullName]bool{}) {
		return state, fast.UnmarshalVTUnsafe(data)
	}
	return kind.DecodeState(data)
}

// hasBytes reports whether a message type has a bytes field at any depth.
func hasBytes(d protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) bool {
	if d == nil || seen[d.FullName()] {
		return false
	}
	seen[d.FullName()] = true
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); f.Kind() == protoreflect.BytesKind || hasBytes(f.Message(), seen) {
			return true
		}
	}
	return false
}

// referencedBytes estimates the memory that a generated message refers to, without the contents of its strings. The
// encoded size is no guide: a nested message of two bytes can decode to hundreds.
func referencedBytes(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Interface:
		return referencedBytes(v.Elem())
	case reflect.Pointer:
		if !v.IsNil() {
			return int(v.Type().Elem().Size()) + referencedBytes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() { // the others lead to the message's type
				n += referencedBytes(field)
			}
		}
	case reflect.Slice:
		element := v.Type().Elem()
		n = v.Cap() * int(element.Size())
		for i := 0; element.Kind() == reflect.Pointer && i < v.Len(); i++ {
			n += referencedBytes(v.Index(i))
		}
	case reflect.Map:
		const minSlots, slotsPerEntry = 8, 2
		if !v.IsNil() {
			n = max(minSlots, slotsPerEntry*v.Len()) * int(v.Type().Key().Size()+v.Type().Elem().Size())
		}
		for entry := v.MapRange(); entry.Next(); {
			n += referencedBytes(entry.Value())
		}
	}
	return n
}
