package verify

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
)

// ErrArchive is returned by [Run] if the shared archive is needed but is not set or does not respond.
var ErrArchive = errors.New("cannot read the shared archive")

// checkSegments verifies the checksums of the shard's segments, and compares them with the log where both exist.
func (s *shard) checkSegments() {
	v := s.v
	for _, info := range s.segments {
		if _, seen := v.intact[info.Name]; seen { // both halves of a split list it
			continue
		}
		v.progress(Progress{Stage: "shard", Done: s.id - 1, Of: s.of})
		err := segment.Verify(v.ctx, v.segments, info)
		if errors.Is(err, archive.ErrNotFound) && v.peers && layout.IsLocal(info.Name) && info.First > s.applied.floor {
			continue // a replica keeps its log until it has fetched the segment
		}
		if err == nil && info.Last > s.applied.floor {
			err = s.compareWithLog(info)
		}
		v.report.Segments++
		v.report.SegmentBytes += uint64(info.Size)
		if v.intact[info.Name] = true; err != nil {
			s.badSegment(info, err)
		}
	}
}

func (s *shard) compareWithLog(info segment.Info) error {
	for e, err := range s.v.segmentEntries(info, s.applied.floor+1) {
		if err != nil {
			return err
		}
		value, _ := s.v.store.get(logKey(s.id, e.Index))
		f, err := readFrame(s.id, e.Index, value)
		if err != nil {
			continue // reported with the log
		}
		same := bytes.Equal(e.Data, f.data) || e.Rewritten && bytes.HasSuffix(f.data, e.OriginalCRC[:])
		fenced := e.Type == raftNormal && len(e.Data) == 0
		if e.Term != f.term || e.Type != f.kind || !same && !fenced {
			return fmt.Errorf("index %d differs from the log", e.Index)
		}
	}
	return nil
}

// badSegment reports a segment once. An outage of the shared archive ends the run instead.
func (s *shard) badSegment(info segment.Info, err error) {
	v, local := s.v, layout.IsLocal(info.Name)
	if !local && errors.Is(err, archive.ErrUnavailable) {
		v.abort(fmt.Errorf("%w: %w", ErrArchive, err))
	}
	if !v.intact[info.Name] || v.ctx.Err() != nil {
		return
	}
	v.intact[info.Name] = false
	v.report.BadSegments++
	f := Finding{Shard: s.id, Ordinal: None, File: info.Name}
	if local {
		f.File = "segments/" + info.Name
	}
	f.What = fmt.Sprintf("the segment with indexes %d to %d: %s", info.First, info.Last,
		strings.TrimPrefix(err.Error(), "segment "+info.Name+" is "))
	if !local && v.peers && errors.Is(err, archive.ErrNotFound) {
		f.What += "; other nodes may have replaced it since this one stopped"
	}
	v.find(f)
}

func (v *verifier) segmentEntries(info segment.Info, from uint64) iter.Seq2[segment.Entry, error] {
	r, err := segment.Open(v.ctx, v.segments, info, nil)
	if err == nil && r.Info() != info {
		err = fmt.Errorf("it describes itself as %+v, unlike the manifest", r.Info())
	}
	if err != nil {
		return func(yield func(segment.Entry, error) bool) { yield(segment.Entry{}, err) }
	}
	return r.Entries(v.ctx, from)
}

// archived yields the entries that the local log no longer has. It skips what cannot be read.
func (s *shard) archived(yield func(index uint64, f frame) bool) {
	for _, info := range s.segments {
		if info.First > s.applied.floor {
			return
		}
		for e, err := range s.v.segmentEntries(info, info.First) {
			if err != nil {
				s.badSegment(info, err)
				break
			}
			f := frame{kind: e.Type, term: e.Term, data: e.Data}
			if e.Rewritten {
				f.originalCRC = e.OriginalCRC[:]
			}
			if e.Index > s.applied.floor || s.v.ctx.Err() != nil || !yield(e.Index, f) {
				return
			}
		}
	}
}

// reread visits the readable data entries of both tiers until fn returns false.
func (s *shard) reread(fn func(index uint64, f frame) bool) error {
	visit := func(index uint64, f frame) bool { return f.kind != raftNormal || len(f.data) == 0 || fn(index, f) }
	s.readTiers()
	for index, f := range s.archived {
		if !visit(index, f) {
			return nil
		}
	}
	_, err := s.v.store.scan(s.v.ctx, logKey(s.id, 0), prefix(s.id, keyLog+1), func(k, value []byte) bool {
		if len(k) != 17 {
			return true
		}
		index := binary.BigEndian.Uint64(k[9:])
		f, err := readFrame(s.id, index, value)
		return err != nil || visit(index, f)
	})
	return err
}
