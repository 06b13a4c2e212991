package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	erasedKey  = "erased-key-7f3a"
	erasedText = "erased-text-91c4"
	keptText   = "kept-text-52be"
)

// filesWith returns the files whose raw or decompressed contents have a marker. The latter are named "FILE decoded".
func filesWith(ctx context.Context, dir, marker string) (found []string, err error) {
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		raw, err := os.ReadFile(path)
		var decoded []byte
		switch {
		case err != nil:
		case strings.HasSuffix(path, ".sst"):
			decoded, err = decodeTable(ctx, raw)
		case strings.HasSuffix(path, ".seg"):
			decoded, err = decodeSegment(ctx, path, raw)
		case strings.HasSuffix(path, ".col"):
			decoded, err = decodeColumns(ctx, path)
		}
		if bytes.Contains(decoded, []byte(marker)) {
			found = append(found, path+" decoded")
		} else if bytes.Contains(raw, []byte(marker)) {
			found = append(found, path)
		}
		return err
	})
	return found, err
}

// decodeTable includes overwritten values, and the keys of deletions.
func decodeTable(ctx context.Context, raw []byte) (out []byte, err error) {
	options := &pebble.Options{}
	options.EnsureDefaults()
	readable, err := sstable.NewSimpleReadable(vfs.NewMemFile(raw))
	if err != nil {
		return nil, err
	}
	// sstable.ReadAll returns values that point into released blocks.
	r, err := sstable.NewReader(ctx, readable, options.MakeReaderOptions())
	if err != nil {
		return nil, err
	}
	defer r.Close()
	points, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	for kv := points.First(); kv != nil && err == nil; kv = points.Next() {
		var value []byte
		value, _, err = kv.Value(nil)
		out = append(append(out, kv.K.UserKey...), value...)
	}
	if err := cmp.Or(err, points.Close()); err != nil {
		return nil, err
	}
	deletions, err := r.NewRawRangeDelIter(ctx, sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || deletions == nil {
		return out, err
	}
	defer deletions.Close()
	span, err := deletions.First()
	for ; span != nil; span, err = deletions.Next() {
		out = append(append(out, span.Start...), span.End...)
	}
	return out, err
}

// decodeSegment needs no manifest, so it also reads orphans.
func decodeSegment(ctx context.Context, path string, raw []byte) (out []byte, err error) {
	r, err := segment.Open(ctx, archive.NewDir(vfs.Default, filepath.Dir(path)), segment.Info{Name: filepath.Base(path),
		Size: int64(len(raw)), Checksum: binary.LittleEndian.Uint64(raw[len(raw)-8:])}, nil)
	if err != nil {
		return nil, err
	}
	for e, err := range r.Entries(ctx, 0) {
		if err != nil {
			return nil, err
		}
		out = append(out, e.Data...)
	}
	for g, err := range r.Grains(ctx) {
		if err != nil {
			return nil, err
		}
		out = append(out, g.Name...)
	}
	return out, nil
}

// decodeColumns fails if the copy has outlasted its segment.
func decodeColumns(ctx context.Context, path string) (out []byte, err error) {
	of := strings.TrimSuffix(path, ".col")
	raw, err := os.ReadFile(of)
	if err != nil {
		return nil, err
	}
	r, err := columns.Open(ctx, archive.NewDir(vfs.Default, filepath.Dir(path)),
		segment.Info{Name: filepath.Base(of), Checksum: binary.LittleEndian.Uint64(raw[len(raw)-8:])})
	if err != nil {
		return nil, err
	}
	defer r.Close()
	all := &columns.Selection{Columns: &scanv1.Columns{WholeJson: true, AllValues: true}, AllEventFields: true}
	for field := range int32(32) {
		all.RoutingFields, all.DecisionFields = append(all.RoutingFields, field), append(all.DecisionFields, field)
	}
	for _, group := range r.Groups() {
		for _, info := range group.Tables {
			table, err := r.Table(ctx, info, all)
			for ; err == nil && table != nil && !table.Done(); table.Next() {
				var payload []byte
				payload, err = table.Payload()
				out = slices.Concat(out, table.Row().Key, payload, table.Value())
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

func (c *retaining) find(dir, marker string) []string {
	c.t.Helper()
	found, err := filesWith(c.t.Context(), dir, marker)
	c.must(err)
	return found
}

func (c *retaining) delete(key string) {
	c.t.Helper()
	c.retry(codes.OK, func() error {
		_, err := granaryv1.NewRetentionServiceClient(c.conn).DeleteGrain(c.t.Context(),
			&granaryv1.DeleteGrainRequest{Grain: "note/" + key})
		return err
	})
}

func TestErasureLeavesNoBytes(t *testing.T) {
	t.Parallel()
	t.Run("standalone", func(t *testing.T) { testErasure(newRetaining(t, 1, false, false), 0) })
	t.Run("local segments and a split", func(t *testing.T) { testErasure(newRetaining(t, 3, false, false), 1) })
	t.Run("shared archive and two splits", func(t *testing.T) { testErasure(newRetaining(t, 3, true, false), 2) })
}

func testErasure(c *retaining, splits int) {
	keys := []string{"reused"}
	for i := range 8 {
		keys = append(keys, fmt.Sprint(erasedKey, i))
	}
	c.write("kept", keptText)
	for _, key := range keys {
		c.write(key, "remind "+erasedText, "reject "+erasedText, "fail "+erasedText)
	}
	c.compact()
	for _, key := range keys {
		c.write(key, "unsealed "+erasedText)
	}
	c.delete(keys[1]) // both halves inherit this erasure
	for shard := range uint64(splits) {
		c.split(0, shard+1)
	}
	for i, key := range keys {
		if i%2 == 0 {
			c.write(key, "delete "+erasedText)
		} else {
			c.delete(key)
		}
		c.expect(c.state(key, 0, codes.OK)+c.history(key), "")
	}
	c.write("reused", "new")
	c.expect(c.history("reused"), "new")
	c.compact()

	c.write(keys[2], "remind "+erasedText) // a retry
	c.expect(c.state("reused", 1, codes.OK)+c.history("reused")+c.history("kept"), "newnew"+keptText)
	c.stopAndVerify()
	for _, dir := range c.dirs {
		c.expectErased(dir, ".sst")
		c.expectErased(cmp.Or(c.urls[0], filepath.Join(dir, "segments")), ".seg")
	}
}

// expectErased also checks that the search does find the surviving grain in a type of file.
func (c *retaining) expectErased(dir, extension string) {
	c.t.Helper()
	if left := slices.Concat(c.find(dir, erasedKey), c.find(dir, erasedText)); len(left) > 0 {
		c.t.Errorf("deleted grains remain in %q", left)
	}
	if kept := c.find(dir, keptText); !strings.Contains(fmt.Sprint(kept), extension+" decoded") {
		c.t.Errorf("no %s file has the surviving grain: %q", extension, kept)
	}
}
