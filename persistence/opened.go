package persistence

import "sync"

// room is what the shards of a node may keep opened together. Few of them read much at a time, those that have just begun to
// lead, and what each reads is spread over its log: with less than all of that it would open every entry again for each grain.
type room struct {
	limit, share int // bytes of all, and of one shard if the others take more than theirs

	mu   sync.Mutex
	of   map[uint64]int // bytes, by shard
	used int            // their sum
}

// begin lets a shard, one of so many, begin with nothing: a machine that it had before is given up.
func (r *room) begin(shard uint64, shards int) {
	r.take(shard, 0)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.share = r.limit / shards
}

// take notes how much a shard keeps, and tells whether it should keep less.
func (r *room) take(shard uint64, bytes int) (over bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used += bytes - r.of[shard]
	r.of[shard] = bytes
	return r.used > r.limit && bytes > r.share
}

// opened are entries of one shard that were read from the log: the newest of them, as far as there is room.
type opened struct {
	shard   uint64
	room    *room
	entries map[uint64]cachedEntry
	order   []uint64
	bytes   int
	used    bool // since the last checkpoint
}

// cachedEntry is an *entry.Directory or an *entry.Outline.
type cachedEntry interface{ Size() int }

// get returns nil for an entry that is not kept.
func (o *opened) get(index uint64) cachedEntry {
	e := o.entries[index]
	o.used = o.used || e != nil
	return e
}

// put keeps an entry and gives up the oldest that have no room any more. The newest stays even where it alone is larger.
func (o *opened) put(index uint64, d cachedEntry) {
	if o.entries == nil {
		o.entries = map[uint64]cachedEntry{}
	}
	if outline := o.entries[index]; outline != nil {
		o.bytes -= outline.Size()
	} else {
		o.order = append(o.order, index)
	}
	o.entries[index] = d
	o.bytes += d.Size()
	o.used = true
	o.fit()
}

func (o *opened) fit() {
	n := 0
	for ; o.room.take(o.shard, o.bytes) && n < len(o.order)-1; n++ {
		o.bytes -= o.entries[o.order[n]].Size()
		delete(o.entries, o.order[n])
	}
	o.order = o.order[n:]
}

// rest gives the memory back when nothing was read since the last call, and what others need by now.
func (o *opened) rest() {
	if !o.used {
		*o = opened{shard: o.shard, room: o.room}
	}
	o.used = false
	o.fit()
}
