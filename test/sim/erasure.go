package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
)

// compact does what `storage compact --wait` does, and then looks for what should be gone.
func (s *storage) compact() bool {
	if !s.notes.active {
		return true
	}
	erased, orphans := slices.Clone(s.notes.erased), s.orphans()
	for id, deadline := uint64(0), s.now+time.Minute; !s.over; s.until(s.now+200*time.Millisecond, never) {
		if !s.nodes[0].serves() {
			continue
		}
		progress, err := s.nodes[0].archiver.Compact(context.Background(), id)
		if err != nil || s.now > deadline {
			s.fail("no progress: the compaction does not end: %v %v", err, progress)
		}
		if id = progress.GetId(); progress.GetDone() {
			s.checkErased(erased)
			break
		}
	}
	for _, file := range s.orphans() {
		if !s.over && slices.Contains(orphans, file) {
			s.fail("no manifest lists %s, but it has survived a compaction", file)
		}
	}
	return !s.over && s.settle()
}

// eachFile visits the files of all machines and of the shared archive.
func (s *storage) eachFile(visit func(name string, data []byte)) {
	synctest.Wait()
	for _, d := range append(slices.Clone(s.disks), s.disk) {
		for _, name := range sorted(d.files) {
			visit(name, d.files[name].data)
		}
	}
}

func (s *storage) orphans() (files []string) {
	listed := s.listed()
	s.eachFile(func(name string, _ []byte) {
		is := func(info entry.Segment) bool { return strings.HasSuffix(name, info.Name) }
		if isSegment(name) && !slices.ContainsFunc(listed, is) {
			files = append(files, name)
		}
	})
	return files
}

// checkErased searches all files, and the decompressed segments, for the values of deleted grains.
func (s *storage) checkErased(values []uint64) {
	search := func(name string, data []byte) {
		for _, v := range values {
			if !s.over && bytes.Contains(data, binary.AppendUvarint(nil, v)) {
				s.fail("%s still has the value %d of a deleted grain", name, v)
			}
		}
	}
	s.eachFile(search)
	for _, info := range s.listed() {
		data, err := s.unpack(info)
		if err != nil {
			s.fail("%v", err)
		}
		search(info.Name, data)
	}
}

func (s *storage) unpack(info entry.Segment) (data []byte, err error) {
	ctx, machine := context.Background(), len(s.disks)-1
	for machine > 0 && !s.holds(machine, info) {
		machine--
	}
	r, err := segment.Open(ctx, s.storeOf(machine), segment.Info(info), nil)
	if err != nil {
		return nil, err
	}
	for e, err := range r.Entries(ctx, 0) {
		if err != nil {
			return nil, err
		}
		data = append(data, e.Data...)
	}
	return data, nil
}
