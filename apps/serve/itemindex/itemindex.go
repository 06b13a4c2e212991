// Package itemindex serves the sources of current items in rankings. Each shard's leader keeps an [Index] of its
// items in memory, and a [Reader] merges their heads.
//
// Invariant: an index follows from the items' states and one event time, so it is never stored or repaired.
package itemindex

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/btree"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// liveLag is how old the event time of a list may be for the index to follow the clock from then on.
const liveLag = int64(time.Minute / time.Microsecond)

// Index orders the items of each category. It is an actors.Projection, and is not safe for concurrent use.
type Index struct {
	indexer *ranking.Indexer
	// at is the event time of the entries. It never decreases.
	at   int64
	live bool

	items map[string]*item
	// ordered has an entry for each category of each item. So has shuffled for the new items, by a hash of the key.
	// expiring has the items whose entries change with time, by that time.
	ordered, shuffled, expiring tree
}

// tree is a B-tree. It is an interface so that each package that uses [Index] does not compile the tree again.
type tree interface {
	Set(entry) (entry, bool)
	Delete(entry) (entry, bool)
	Scan(yield func(entry) bool)
	Ascend(from entry, yield func(entry) bool)
}

// item is a [ranking.IndexEntry] with the hashes of its categories.
type item struct {
	key        string
	categories []uint64
	value      float64
	until      int64
	isNew      bool
}

type entry struct {
	category uint64
	value    float64
	item     *item
}

func less(a, b entry) bool {
	if order := cmp.Or(cmp.Compare(a.category, b.category), cmp.Compare(a.value, b.value)); order != 0 {
		return order < 0
	}
	return a.item.key < b.item.key
}

// New returns an empty index for the definition of a [plan.ItemIndex], at an event time.
func New(definition []byte, at int64) (*Index, error) {
	indexer, err := ranking.NewIndexer(definition)
	if err != nil {
		return nil, err
	}
	newTree := func() tree { return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true}) }
	return &Index{indexer: indexer, at: at, items: map[string]*item{},
		ordered: newTree(), shuffled: newTree(), expiring: newTree()}, nil
}

// Prefix starts the grain keys of the items.
func (x *Index) Prefix() string { return x.indexer.Prefix }

// advance takes the event time of a list.
func (x *Index) advance(now, at int64) {
	x.at = max(x.at, at)
	x.live = x.live || at > now-liveLag
}

func (x *Index) followClock(now int64) {
	if x.live {
		x.at = max(x.at, now)
	}
}

// Set replaces the entries of an item. A nil state removes them.
func (x *Index) Set(now int64, grainKey string, state proto.Message) {
	x.followClock(now)
	next := &item{key: strings.Clone(strings.TrimPrefix(grainKey, x.Prefix())), until: aggregate.Never}
	if state != nil {
		aggregate.Read(state.(*pb.Entity), nil, func(e *pb.Entity) { next.set(x.indexer.Entry(e, x.at)) })
	}
	if last := x.items[next.key]; last != nil {
		if last.equal(next) {
			return
		}
		x.forEntries(last, tree.Delete)
		delete(x.items, last.key)
	}
	if len(next.categories) > 0 || next.until != aggregate.Never {
		x.forEntries(next, tree.Set)
		x.items[next.key] = next
	}
}

func (it *item) set(e ranking.IndexEntry) {
	it.value, it.until, it.isNew = e.Value, e.Until, e.New
	it.categories = make([]uint64, len(e.Categories))
	for i, name := range e.Categories {
		it.categories[i] = xxhash.Sum64String(name)
	}
}

func (it *item) equal(other *item) bool {
	return it.value == other.value && it.until == other.until && it.isNew == other.isNew &&
		slices.Equal(it.categories, other.categories)
}

func (x *Index) forEntries(it *item, apply func(tree, entry) (entry, bool)) {
	for _, category := range it.categories {
		apply(x.ordered, entry{category, it.value, it})
		if it.isNew {
			apply(x.shuffled, entry{category, float64(uint32(xxhash.Sum64String(it.key))), it})
		}
	}
	if it.until != aggregate.Never {
		apply(x.expiring, entry{0, float64(it.until), it})
	}
}

// Due returns the grain keys of some items whose entries are out of date.
func (x *Index) Due(now int64, limit int) (keys []string) {
	x.followClock(now)
	x.expiring.Scan(func(e entry) bool {
		if e.item.until > x.at {
			return false
		}
		keys = append(keys, x.Prefix()+e.item.key)
		return len(keys) < limit
	})
	return keys
}

// Head returns the first items of a category.
func (x *Index) Head(q ranking.ItemQuery) *pb.ItemsResponse {
	res, category := &pb.ItemsResponse{}, xxhash.Sum64String(q.Category)
	start := func(value float64) entry { return entry{category, value, &item{}} }
	add := func(e entry) bool {
		if e.category != category {
			return false
		} else if len(res.Keys) == q.Limit {
			res.More = true
			return false
		}
		if q.Sample {
			e.value = float64(uint32(e.value) - q.Seed) // the order wraps around
		}
		res.Keys = append(res.Keys, e.item.key)
		res.Values = append(res.Values, e.value)
		return true
	}
	if q.Sample {
		x.shuffled.Ascend(start(float64(q.Seed)), add)
		x.shuffled.Ascend(start(0), func(e entry) bool { return e.value < float64(q.Seed) && add(e) })
	} else {
		x.ordered.Ascend(start(math.Inf(-1)), add)
	}
	return res
}
