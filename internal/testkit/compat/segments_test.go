//go:build compat

package compat

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/archive"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/segment"
)

// segmentFormat is the format that a cluster of this release writes.
func (r *release) segmentFormat() uint32 {
	if r.clusterVersion > clusterversion.Storage {
		return 2
	}
	return 1
}

// eachSegment visits the complete segment files that a node reads.
func (c *cluster) eachSegment(n *fleet.Node, visit func(path string, size int64, trailer []byte)) {
	const trailerBytes = 28
	dir, shared := strings.CutPrefix(c.archive, "file://")
	if !shared {
		dir = filepath.Join(n.Data, "segments")
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*", "[0-9]*", "*"))
	must(c.t, err)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		must(c.t, err)
		if trailer := data[max(0, len(data)-trailerBytes):]; bytes.HasPrefix(trailer, []byte("GSEG")) {
			visit(path, int64(len(data)), trailer)
		}
	}
}

// expectFormats checks that a node has segments of exactly the formats that these releases write.
func (c *cluster) expectFormats(n *fleet.Node, writers ...*release) {
	c.t.Helper()
	got, want := map[uint32]bool{}, map[uint32]bool{}
	c.eachSegment(n, func(_ string, _ int64, trailer []byte) { got[binary.LittleEndian.Uint32(trailer[4:])] = true })
	for _, r := range writers {
		want[r.segmentFormat()] = true
	}
	must(c.t, expect(maps.Equal(got, want), "%s has segments of formats %v, want %v",
		n.Name, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want))))
}

// segmentsWith returns the segment files that have records of a grain.
func (c *cluster) segmentsWith(n *fleet.Node, grain string) (paths []string) {
	c.eachSegment(n, func(path string, size int64, trailer []byte) {
		info := segment.Info{Name: filepath.Base(path), Size: size, Checksum: binary.LittleEndian.Uint64(trailer[20:])}
		r, err := segment.Open(c.t.Context(), archive.NewDir(vfs.Default, filepath.Dir(path)), info, nil)
		must(c.t, err)
		_, found, err := r.Grain(c.t.Context(), []byte("\x00"+strings.Replace(grain, "/", "\x00", 1)))
		must(c.t, err)
		if found {
			paths = append(paths, path)
		}
	})
	return paths
}

// erase deletes a grain that has sealed records, and checks that they leave the segments of every node.
func (c *cluster) erase(grain string) {
	c.t.Helper()
	first := c.nodes[0]
	must(c.t, expect(len(c.segmentsWith(first, grain)) > 0, "%s has no sealed records", grain))
	c.retry(first, "RetentionService/DeleteGrain", object{"grain": grain})
	c.compact(first)
	for _, n := range c.nodes {
		left := c.segmentsWith(n, grain)
		must(c.t, expect(len(left) == 0, "%s is still in %v", grain, left))
	}
}
