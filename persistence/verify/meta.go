package verify

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// metaShard is the id of the meta group, which has a log as shards do, and one other key.
const metaShard = 1 << 63

// meta checks the meta group: its log, and that its state has its digest. What the state means is not known here.
func (v *verifier) meta() error {
	s := &shard{v: v, id: metaShard, parts: 1}
	s.applied.lineage = metaShard
	s.readHard()
	s.readApplied()
	if err := s.metaLog(); err != nil {
		return err
	}
	if !s.broken {
		s.ends()
	}
	return s.metaKeys()
}

// metaLog reads the log of the meta group. The data of its entries is not looked into.
func (s *shard) metaLog() error {
	r := s.v.report
	_, err := s.v.store.scan(s.v.ctx, logKey(s.id, 0), prefix(s.id, keyLog+1), func(k, value []byte) bool {
		if len(k) != 17 {
			s.wrongKey(k, "malformed log key")
			return true
		}
		index := binary.BigEndian.Uint64(k[9:])
		f, err := readFrame(s.id, index, value)
		if index != s.index+1 {
			err = fmt.Errorf("the log has no entry %d", s.index+1)
		}
		if err != nil {
			s.broken = true
			s.find(index, None, "", "%v; the rest of the meta group was not checked", err)
			return false
		}
		if f.term < s.term {
			s.find(index, None, "", "the Raft term decreases from %d to %d", s.term, f.term)
		}
		if index == s.applied.index && f.term != s.applied.term {
			s.find(0, None, "applied", "term is %d, but the log has %d", s.applied.term, f.term)
		}
		s.index, s.term = index, max(s.term, f.term)
		r.Entries++
		switch {
		case f.kind != raftNormal:
			r.Changes++
		case len(f.data) == 0:
			r.Empty++
		}
		return true
	})
	if s.v.ctx.Err() != nil {
		return s.v.ctx.Err()
	}
	if err != nil {
		s.broken = true
		s.unreadable(err)
	}
	return nil
}

// metaKeys checks the other keys of the meta group.
func (s *shard) metaKeys() error {
	state := false
	last, err := s.v.store.scan(s.v.ctx, prefix(s.id, 0)[:8], prefix(s.id+1, 0)[:8], func(k, value []byte) bool {
		if len(k) < 9 {
			s.wrongKey(k, "malformed key")
			return true
		}
		switch kind := k[8]; {
		case kind == keyLog:
			return true
		case kind != keyHard && kind != keyApplied && kind != keyMeta:
			s.wrongKey(k, "the meta group has no such key")
		case len(k) != 9:
			s.wrongKey(k, "malformed key for its type")
		case kind == keyMeta:
			state = true
			s.metaState(k, value)
		}
		s.v.report.Keys++
		return s.v.report.Total < uint64(s.v.o.MaxFindings)
	})
	if s.v.ctx.Err() != nil {
		return s.v.ctx.Err()
	}
	switch {
	case err != nil:
		s.find(0, None, "after "+describeInShard(last), "cannot be read: %v", err)
	case state && !s.applied.there:
		s.find(0, None, "meta", "a state is stored, but no entry was applied")
	case !state && s.applied.there:
		s.find(0, None, "meta", "is missing, though index %d was applied", s.applied.index)
	}
	if a := s.applied; a.there && !a.unreadable && (a.lineage != metaShard || a.floor != 0 || a.lastData != 0 || a.lastTime != 0) {
		s.find(0, None, "applied", "lineage %d, floor %d, last data entry %d, last journal time %d: must be %d, 0, 0, 0", a.lineage, a.floor, a.lastData, a.lastTime, uint64(metaShard))
	}
	return nil
}

func (s *shard) metaState(k, value []byte) {
	if len(value) < 8 {
		s.wrongKey(k, "truncated to %d bytes", len(value))
		return
	}
	state, stored := value[:len(value)-8], binary.LittleEndian.Uint64(value[len(value)-8:])
	if got := xxhash.Sum64(state); got != stored {
		s.wrongKey(k, "the digest of the state is %016x, expected %016x", got, stored)
	} else if s.applied.there && !s.applied.unreadable && s.applied.digest != stored {
		s.find(0, None, "applied", "digest is %016x, but the state has %016x", s.applied.digest, stored)
	}
}

// quarantine checks a key that says that a replica must not be opened any more.
func (v *verifier) quarantine(k, value []byte) {
	c := &cursor{rest: value}
	how := c.number("replica status")
	if c.err == nil && (how == 0 || how > 2) {
		c.fail("replica status %d: written by a later version", how)
	}
	if c.err == nil && binary.BigEndian.Uint64(k[17:]) == 0 {
		c.fail("replica id is 0")
	}
	if c.err != nil {
		v.find(Finding{Ordinal: None, Key: describeKey(k), What: c.err.Error()})
	}
	v.report.Keys++
}
