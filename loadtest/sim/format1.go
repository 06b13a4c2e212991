package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/archive"
	"github.com/granary-dev/granary/internal/segment"
)

// object is a store with one segment.
type object struct {
	archive.Store
	data []byte
}

func (o object) Get(_ context.Context, _ string, offset, length int64) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(o.data[offset : offset+length])), nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// toFormat1 returns a segment with the same blocks and index in format 1. It stores entries verbatim, as earlier
// releases did with unusual ones. Golden files and the compatibility tests cover blocks with columns.
func toFormat1(data []byte, info segment.Info) (out []byte, _ segment.Info) {
	r := must(segment.Open(context.Background(), object{data: data}, info, nil))
	footer := newSection("counts", "sizes", "indexes", "times", "names")
	add := func(s *section) {
		stored := s.encode()
		footer.put("sizes", uint64(len(stored)))
		footer.put("checksums", xxhash.Sum64(stored))
		out = append(out, stored...)
	}
	footer.put("counts", uint64(len(r.Blocks())))
	for n, b := range r.Blocks() {
		add(blockOf(must(r.ReadBlock(context.Background(), n, segment.Selection{}))))
		footer.put("indexes", b.First, b.Last, b.LastData)
		footer.put("times", uint64(b.MinTime), uint64(b.MaxTime))
		for _, names := range [][]string{b.Kinds, b.Streams} {
			footer.put("counts", uint64(len(names)))
			for _, name := range names {
				footer.text("names", name)
			}
		}
	}
	var grains []segment.Grain
	for g, err := range r.Grains(context.Background()) {
		grains = append(grains, must(g, err))
	}
	if footer.put("counts", bit(len(grains) > 0)); len(grains) > 0 {
		add(pageOf(grains))
		footer.text("names", grains[0].Name)
	}
	le, stored := binary.LittleEndian, footer.encode()
	out = le.AppendUint32(append(append(out, stored...), "GSEG"...), 1)
	out = le.AppendUint64(le.AppendUint32(out, uint32(len(stored))), xxhash.Sum64(stored))
	info.Size, info.Checksum = int64(len(out)+8), xxhash.Sum64(out)
	return le.AppendUint64(out, info.Checksum), info
}

func blockOf(entries []segment.Entry) *section {
	s, hash := newSection("count", "headers", "records"), xxhash.New()
	s.put("count", uint64(len(entries)))
	for _, e := range entries {
		s.put("index", e.Index)
		s.put("term", e.Term)
		s.put("type", uint64(e.Type))
		if s.put("rewritten", bit(e.Rewritten)); e.Rewritten {
			s.put("crc", uint64(binary.LittleEndian.Uint32(e.OriginalCRC[:])))
		}
		s.put("columnar", 0)
		s.text("data", string(e.Data))
		_, _ = hash.Write(e.Data)
	}
	s.put("hash", hash.Sum64())
	return s
}

func pageOf(grains []segment.Grain) *section {
	s := newSection("count", "prefixes", "names", "previous", "blocks", "seqs", "counts", "snapshots", "deleted")
	s.put("count", uint64(len(grains)))
	for _, g := range grains {
		s.put("prefixes", 0)
		s.text("names", g.Name)
		s.put("previous", g.Previous)
		s.put("runs", uint64(len(g.Runs)))
		var last segment.Run
		for _, r := range g.Runs {
			s.put("blocks", uint64(r.Block-last.Block))
			s.put("seqs", r.First-last.First-last.Count)
			s.put("counts", r.Count)
			s.put("snapshots", r.Snapshot)
			s.put("deleted", bit(r.Deleted))
			last = r
		}
	}
	return s
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}
